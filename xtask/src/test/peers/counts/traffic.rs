//! Counts the bytes between the servers of a store, with classes of `tc` on the loopback device of their private network.

use std::path::Path;

use cairn_harness::scratch::output_of;

use crate::test::peers::running::Running;

const UDP: &str = "1:1";
const TCP: &str = "1:2";
const CLIENTS: &str = "1:3";

/// Bytes in both directions, including the headers of the packets.
#[derive(Clone, Copy, Debug)]
pub(super) struct Traffic {
    pub(super) udp: f64,
    pub(super) tcp: f64,
}

/// Returns the traffic during `load`, without that of the S3 ports. A store can be measured once.
pub(super) fn between_servers(
    store: &Running,
    load: impl FnOnce() -> Result<(), String>,
) -> Result<Traffic, String> {
    if store.network.is_none() {
        return Err("the store has no network of its own".to_owned());
    }
    let tc = |line: &str| output_of(store.client(Path::new("tc")).args(line.split(' ')));
    tc("qdisc add dev lo root handle 1: htb default 2")?;
    for class in [UDP, TCP, CLIENTS] {
        // No load reaches this rate, so the classes only count.
        let rate = "rate 1000gbit burst 100m cburst 100m quantum 65536";
        tc(&format!(
            "class add dev lo parent 1: classid {class} htb {rate}"
        ))?;
    }
    let filter = "filter add dev lo parent 1: protocol ip";
    tc(&format!(
        "{filter} prio 1 u32 match ip protocol 17 0xff flowid {UDP}"
    ))?;
    for port in store
        .endpoints
        .split(',')
        .filter_map(|url| url.rsplit(':').next())
    {
        for end in ["sport", "dport"] {
            tc(&format!(
                "{filter} prio 2 u32 match ip {end} {port} 0xffff flowid {CLIENTS}"
            ))?;
        }
    }
    let sent = |class: &str| {
        let shown = tc(&format!("-s class show dev lo classid {class}"))?;
        let mut after = shown.split_whitespace().skip_while(|word| *word != "Sent");
        let bytes = after.nth(1).and_then(|bytes| bytes.parse::<f64>().ok());
        bytes.ok_or_else(|| format!("tc shows no bytes: {shown}"))
    };
    let (udp, tcp) = (sent(UDP)?, sent(TCP)?);
    load()?;
    Ok(Traffic {
        udp: sent(UDP)? - udp,
        tcp: sent(TCP)? - tcp,
    })
}
