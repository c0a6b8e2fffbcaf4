//! The loads under which the servers are compared.

use super::file_copy::CopyTool;

/// How the requests of a turn are made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LoadKind {
    /// `cairn bench` runs for a fixed time.
    Timed,
    /// The same with the default load of MinIO's `warp`: objects of one size, and signed chunks.
    Warp,
    /// `cairn bench` reads new objects once each, after the server's files have left the page cache. As in a large store,
    /// no cache can serve an object, and no object becomes popular.
    Uncached,
    /// `raw_requests.py` sends uploads that `cairn bench` does not know, for a fixed time.
    Scripted,
    /// A real client copies one file.
    Copy(CopyTool),
}

/// One kind of request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Load {
    pub(super) kind: LoadKind,
    /// The workload, as `cairn bench` or the script names it.
    pub(super) work: &'static str,
    /// The size of the objects, as the table shows it.
    pub(super) size: &'static str,
    pub(super) clients: &'static str,
    /// Number of objects for reads.
    objects: &'static str,
}

const fn load(
    work: &'static str,
    size: &'static str,
    clients: &'static str,
    objects: &'static str,
) -> Load {
    Load {
        kind: LoadKind::Timed,
        work,
        size,
        clients,
        objects,
    }
}

pub(super) static LOADS: [Load; 26] = [
    load("put", "4 KiB", "16", "1000"),
    load("put", "32 KiB", "16", "1000"),
    load("put", "128 KiB", "8", "1000"),
    load("get", "4 KiB", "16", "1000"),
    load("head", "4 KiB", "16", "1000"),
    load("list", "4 KiB", "4", "1000"),
    load("put", "8 MiB", "8", "8"),
    load("put", "8 MiB", "64", "8"),
    load("put", "64 MiB", "1", "8"),
    load("put", "64 MiB", "2", "8"),
    load("get", "1 MiB", "4", "64"),
    load("get", "10 MiB", "20", "100"),
    load("get", "64 MiB", "1", "8"),
    load("get", "64 MiB", "2", "8"),
    load("mixed", "4 KiB", "16", "200"),
    load("mixed", "10 MiB", "20", "100").with(LoadKind::Warp),
    load("range", "64 MiB", "16", "8"),
    load("get", "64 MiB", "1", "8").with(LoadKind::Uncached),
    load("get", "64 MiB", "2", "8").with(LoadKind::Uncached),
    load("put", "512 MiB", "1", "1").with(LoadKind::Copy(CopyTool::Aws)),
    load("get", "512 MiB", "1", "1").with(LoadKind::Copy(CopyTool::Aws)),
    load("put", "512 MiB", "1", "1").with(LoadKind::Copy(CopyTool::Mc)),
    load("put", "4 KiB", "256", "1000"),
    load("get", "4 KiB", "256", "1000"),
    load("mixed", "4 KiB", "128", "400"),
    load("mixed", "4 KiB", "256", "400"),
];

/// Single clients, long ranges and special uploads. They run only if they are named, or as part of `everyday`.
pub(super) static EVERYDAY_LOADS: [Load; 9] = [
    load("put", "16 KiB", "1", "1000"),
    load("put", "256 KiB", "1", "1000"),
    load("encrypted", "4 KiB", "1", "1").with(LoadKind::Scripted),
    load("conditional", "256 KiB", "4", "1").with(LoadKind::Scripted),
    load("multipart", "15 MiB", "1", "1").with(LoadKind::Scripted),
    load("put", "5 MiB", "1", "8"),
    load("get", "5 MiB", "1", "8"),
    load(LONG_RANGE, "64 MiB", "4", "4"),
    load("put", "512 MiB", "1", "1").with(LoadKind::Copy(CopyTool::Cairn)),
];

/// The everyday loads of one directory.
pub(super) const SINGLE_SERVER_LOADS: &str =
    "put-16KiB,put-256KiB,encrypted,conditional,multipart,long-range";
/// The default loads of the small cluster.
pub(super) const SMALL_CLUSTER_LOADS: &str = "put-5MiB,get-5MiB,long-range,cairn-put";
/// The default loads of stores with several directories.
pub(super) const CLUSTER_LOADS: &str =
    "put-4KiB,get-4KiB,put-64MiB-1,get-64MiB-2,uncached-2,mixed,range,aws-put,mc-put";
/// The default loads of six nodes.
pub(super) const NODE_LOADS: &str =
    "put-4KiB,put-32KiB,get-4KiB,put-8MiB-64,get-10MiB,get-64MiB-2,warp";
/// The default load on hard disks.
pub(super) const HARD_DISK_LOADS: &str = "busy-mixed-128";

/// The measured seconds of most turns.
pub(super) const TURN_SECONDS: usize = 2;
/// The size of the largest objects of the mixed load.
const MIXED_MAX_SIZE: &str = "16 MiB";
const RANGE_SIZE: &str = "64 KiB";
/// The workload `range` with the ranges of aws-cli.
const LONG_RANGE: &str = "long-range";
const LONG_RANGE_SIZE: &str = "8 MiB";

pub(super) fn all() -> impl Iterator<Item = &'static Load> {
    LOADS.iter().chain(&EVERYDAY_LOADS)
}

/// The loads with these names, which commas separate. The first parts of a name select all loads that begin with them.
pub(super) fn selected(names: &str) -> Vec<&'static Load> {
    let is_selected = |load: &&Load| {
        let whole = format!("{}-", load.name().to_lowercase());
        names
            .split(',')
            .any(|name| whole.starts_with(&format!("{}-", name.to_lowercase())))
    };
    all().filter(is_selected).collect()
}

impl Load {
    const fn with(self, kind: LoadKind) -> Self {
        Self { kind, ..self }
    }

    /// The name on the command line.
    pub(super) fn name(&self) -> String {
        let Self { work, clients, .. } = *self;
        match self.kind {
            LoadKind::Copy(tool) => format!("{}-{work}", tool.name()),
            LoadKind::Uncached => format!("uncached-{clients}"),
            LoadKind::Warp => "warp".to_owned(),
            LoadKind::Timed | LoadKind::Scripted => match (work, clients) {
                (_, "128" | "256") => format!("busy-{work}-{clients}"),
                ("put" | "get", _) => format!("{work}-{}-{clients}", self.size.replace(' ', "")),
                _ => work.to_owned(),
            },
        }
    }

    /// The name in the tables.
    pub(super) fn title(&self) -> String {
        let Self { size, clients, .. } = *self;
        let what = match self.work {
            "head" => "HEAD".to_owned(),
            "list" => "LIST 1,000 keys".to_owned(),
            "mixed" => format!("mixed, {size} to {MIXED_MAX_SIZE}"),
            "range" => format!("GET {RANGE_SIZE} of {size}"),
            LONG_RANGE => format!("GET {LONG_RANGE_SIZE} of {size}"),
            "encrypted" => format!("PUT {size} with SSE-S3"),
            "conditional" => format!("PUT {size} with If-None-Match"),
            "multipart" => format!("{size} in three parts"),
            work => format!("{} {size}", work.to_uppercase()),
        };
        let many = if clients == "1" { "" } else { "s" };
        match self.kind {
            LoadKind::Timed | LoadKind::Scripted => format!("{what}, {clients} client{many}"),
            LoadKind::Warp => format!("warp's mix of {size}, {clients} clients"),
            LoadKind::Uncached => format!("{what}, uncached, {clients} client{many}"),
            LoadKind::Copy(CopyTool::Cairn) => format!("{what} with cairn, or else mc"),
            LoadKind::Copy(tool) => format!("{what} with {}", tool.name()),
        }
    }

    /// Whether its rate is shown in bytes.
    pub(super) fn is_large(&self) -> bool {
        self.size.ends_with("MiB") && !self.work.ends_with("range")
    }

    /// The size of the objects in bytes.
    pub(super) fn bytes(&self) -> Result<u64, String> {
        let (number, unit) = self.size.split_once(' ').unwrap_or_default();
        let number: u64 = number
            .parse()
            .map_err(|why| format!("{}: {why}", self.size))?;
        Ok(number << if unit == "MiB" { 20 } else { 10 })
    }

    /// The arguments of a short run that creates the objects which this load reads.
    pub(super) fn preparation(&self) -> Option<Vec<String>> {
        let is_needed =
            self.work != "put" && !matches!(self.kind, LoadKind::Copy(_) | LoadKind::Scripted);
        is_needed.then(|| self.on_objects(&["head", "--requests", "1", "--keep"]))
    }

    /// The arguments of a run that downloads the objects of this load twice, because Cairn caches only popular data.
    pub(super) fn cache_filling(&self) -> Option<Vec<String>> {
        let requests = (2 * self.objects.parse::<u32>().ok()?).to_string();
        let is_needed = matches!(self.kind, LoadKind::Timed | LoadKind::Warp)
            && (self.work == "mixed" || (self.work != "put" && self.size.ends_with("MiB")));
        is_needed.then(|| self.on_objects(&["get", "--requests", &requests, "--keep"]))
    }

    /// The arguments of `cairn bench`. Objects for cached reads are kept for the next round. So are small new objects, because
    /// deleting them takes longer than the measurement.
    pub(super) fn arguments(&self, seconds: Option<usize>, warm_up: usize) -> Vec<String> {
        if self.kind == LoadKind::Uncached {
            return self.on_objects(&[self.work, "--requests", self.objects]);
        }
        // The 99th percentile of the mixed load needs more requests than two seconds bring.
        // So do 64 large uploads, which all end at about the same time.
        let usual = match (self.work, self.clients) {
            (_, "64") => 12,
            ("mixed", _) => 5,
            _ => TURN_SECONDS,
        };
        let (seconds, warm_up) = (seconds.unwrap_or(usual).to_string(), warm_up.to_string());
        let work = if self.work == LONG_RANGE {
            "range"
        } else {
            self.work
        };
        let mut run = vec![work, "--seconds", &seconds, "--warm-up", &warm_up];
        if self.work != "put" || !self.is_large() {
            run.push("--keep");
        }
        self.on_objects(&run)
    }

    /// Completes the arguments of a run with the objects and the clients of this load.
    fn on_objects(&self, run: &[&str]) -> Vec<String> {
        let mut arguments = run.to_vec();
        arguments.extend(["--size", self.size, "--clients", self.clients]);
        arguments.extend(["--objects", self.objects]);
        match self.work {
            "mixed" if self.kind == LoadKind::Warp => arguments.push("--signed-chunks"),
            "mixed" => arguments.extend(["--max-size", MIXED_MAX_SIZE]),
            "range" => arguments.extend(["--range-size", RANGE_SIZE]),
            LONG_RANGE => arguments.extend(["--range-size", LONG_RANGE_SIZE]),
            _ => {}
        }
        // `cairn bench` would otherwise reuse the objects that another load has read.
        if self.kind == LoadKind::Uncached {
            arguments.extend(["--bucket", "uncached"]);
        }
        arguments.iter().map(|word| word.replace(' ', "")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_new_objects_and_those_of_uncached_reads_serve_only_one_turn() {
        let line = |name| selected(name)[0].arguments(Some(7), 1).join(" ");
        assert!(line("put-4KiB").contains("--keep") && line("get-64MiB").contains("--keep"));
        assert_eq!(
            line("put-8MiB"),
            "put --seconds 7 --warm-up 1 --size 8MiB --clients 8 --objects 8"
        );
        let objects = "--size 64MiB --clients 1 --objects 8 --bucket uncached";
        assert_eq!(line("uncached"), format!("get --requests 8 {objects}"));
        assert_eq!(selected("uncached")[0].cache_filling(), None);
        let preparation = selected("uncached")[0].preparation().unwrap().join(" ");
        assert_eq!(preparation, format!("head --requests 1 --keep {objects}"));
    }

    #[test]
    fn loads_are_selected_by_whole_parts_of_their_names() {
        for load in all() {
            assert_eq!(selected(&load.name()), [load]);
        }
        let names: Vec<String> = selected("aws,get-64mib")
            .into_iter()
            .map(Load::name)
            .collect();
        assert_eq!(names, ["get-64MiB-1", "get-64MiB-2", "aws-put", "aws-get"]);
        assert!(selected("put-4KiB-1,").is_empty());
        assert_eq!(selected(CLUSTER_LOADS).len(), 9);
        assert_eq!(selected(SINGLE_SERVER_LOADS).len(), 6);
        assert_eq!(selected(SMALL_CLUSTER_LOADS).len(), 4);
    }
}
