//! `ok-to-stop` refuses at once after the link between the remaining voters has broken.
//!
//! Followers exchange no messages, so neither of them notices that the leader is their only connection.

use serde_json::Value;

use super::{QUESTIONS, TICK, Trial};

impl Trial<'_> {
    /// Breaks the link between the two followers, in each direction in turn, and asks for a stop of the leader.
    pub(super) async fn break_a_link_before_a_stop(&mut self) -> Result<(), String> {
        let leader = self.cluster.leader().ok_or("there is no leader")?;
        let machines = self.cluster.machines.values();
        let followers = machines.filter(|machine| machine.voter.is_some() && machine.id != leader);
        let followers: Vec<u64> = followers.map(|machine| machine.id).collect();
        let &[one, other] = followers.as_slice() else {
            return Ok(());
        };
        for (from, to) in [(one, other), (other, one)] {
            if !self.await_final_verdict(leader).await? {
                return Ok(());
            }
            self.cluster.network.cut_way(from, to);
            let answer = self.ask_to_stop(leader).await;
            self.cluster.network.mend_lines();
            let reasons = answer.get("reasons").map(Value::to_string);
            if !reasons.is_some_and(|reasons| reasons.contains("link")) {
                return Err(format!(
                    "{from} cannot reach {to}, but `ok-to-stop` says {answer} about {leader}"
                ));
            }
            let truth = self.cluster.network.truth();
            truth.count("stops refused for a broken link", 1);
        }
        Ok(())
    }

    async fn ask_to_stop(&self, machine: u64) -> Value {
        let path = format!("v1/nodes/{machine:016x}/ok-to-stop");
        self.get(&path).await.unwrap_or_default()
    }

    /// Returns whether the layout allows a stop of the machine.
    async fn await_final_verdict(&self, machine: u64) -> Result<bool, String> {
        let mut answer = Value::Null;
        for _ in 0..QUESTIONS {
            answer = self.ask_to_stop(machine).await;
            match answer.get("verdict").and_then(Value::as_str) {
                Some(verdict @ ("yes" | "no")) => return Ok(verdict == "yes"),
                _ => tokio::time::sleep(TICK).await,
            }
        }
        Err(format!("without any fault, `ok-to-stop` says {answer}"))
    }
}
