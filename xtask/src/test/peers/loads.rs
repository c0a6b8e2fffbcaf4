//! The loads under which the servers are compared.

/// One kind of request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Load {
    /// The work of `cairn bench`, or the direction of `aws s3 cp`.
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
        work,
        size,
        clients,
        objects,
    }
}

pub(super) static LOADS: [Load; 19] = [
    load("put", "4 KiB", "16", "1000"),
    load("put", "128 KiB", "8", "1000"),
    load("get", "4 KiB", "16", "1000"),
    load("head", "4 KiB", "16", "1000"),
    load("list", "4 KiB", "4", "1000"),
    load("put", "8 MiB", "8", "8"),
    load("put", "64 MiB", "1", "8"),
    load("put", "64 MiB", "2", "8"),
    load("get", "1 MiB", "4", "64"),
    load("get", "64 MiB", "1", "8"),
    load("get", "64 MiB", "2", "8"),
    load("mixed", "4 KiB", "16", "200"),
    load("range", "64 MiB", "16", "8"),
    load("cp-up", "512 MiB", "1", "1"),
    load("cp-down", "512 MiB", "1", "1"),
    load("put", "4 KiB", "256", "1000"),
    load("get", "4 KiB", "256", "1000"),
    load("mixed", "4 KiB", "128", "400"),
    load("mixed", "4 KiB", "256", "400"),
];

/// The default loads of stores with several directories.
pub(super) const CLUSTER_LOADS: &str =
    "put-4KiB,get-4KiB,put-64MiB-1,get-64MiB-2,mixed,range,cp,busy-mixed-256";
/// The default load on hard disks.
pub(super) const HARD_DISK_LOADS: &str = "busy-mixed-128";

/// The size of the largest objects of the mixed load.
const MIXED_MAX_SIZE: &str = "16 MiB";
const RANGE_SIZE: &str = "64 KiB";

/// The loads with these names, which commas separate. The first parts of a name select all loads that begin with them.
pub(super) fn selected(names: &str) -> Vec<&'static Load> {
    let is_selected = |load: &&Load| {
        let whole = format!("{}-", load.name().to_lowercase());
        names
            .split(',')
            .any(|name| whole.starts_with(&format!("{}-", name.to_lowercase())))
    };
    LOADS.iter().filter(is_selected).collect()
}

impl Load {
    /// The name on the command line.
    pub(super) fn name(&self) -> String {
        match self.work {
            work if matches!(self.clients, "128" | "256") => {
                format!("busy-{work}-{}", self.clients)
            }
            "put" | "get" => format!(
                "{}-{}-{}",
                self.work,
                self.size.replace(' ', ""),
                self.clients
            ),
            work => work.to_owned(),
        }
    }

    /// The name in the tables.
    pub(super) fn title(&self) -> String {
        let Self { size, clients, .. } = *self;
        let what = match self.work {
            "cp-up" => return format!("aws s3 cp, upload of {size}"),
            "cp-down" => return format!("aws s3 cp, download of {size}"),
            "head" => "HEAD".to_owned(),
            "list" => "LIST 1,000 keys".to_owned(),
            "mixed" => format!("mixed, {size} to {MIXED_MAX_SIZE}"),
            "range" => format!("GET {RANGE_SIZE} of {size}"),
            work => format!("{} {size}", work.to_uppercase()),
        };
        let many = if clients == "1" { "" } else { "s" };
        format!("{what}, {clients} client{many}")
    }

    /// Whether aws-cli makes the load.
    pub(super) fn is_copy(&self) -> bool {
        self.work.starts_with("cp-")
    }

    /// Whether its rate is shown in bytes.
    pub(super) fn is_large(&self) -> bool {
        self.size.ends_with("MiB") && self.work != "range"
    }

    /// The arguments of a short run that creates the objects which this load reads.
    pub(super) fn preparation(&self) -> Option<Vec<String>> {
        if self.work == "put" || self.is_copy() {
            return None;
        }
        let mut arguments = self.arguments(Some(1));
        *arguments.first_mut()? = "head".to_owned();
        arguments.push("--warm-up=0".to_owned());
        Some(arguments)
    }

    /// The arguments of `cairn bench`. Objects for reads are kept for the next round. So are small new objects, because
    /// deleting them takes longer than the measurement.
    pub(super) fn arguments(&self, seconds: Option<usize>) -> Vec<String> {
        // The 99th percentile of the mixed load needs more requests than two seconds bring.
        let usual = if self.work == "mixed" { 5 } else { 2 };
        let seconds = seconds.unwrap_or(usual).to_string();
        let mut arguments = vec![self.work, "--size", self.size, "--clients", self.clients];
        arguments.extend(["--objects", self.objects, "--seconds", &seconds]);
        match self.work {
            "mixed" => arguments.extend(["--max-size", MIXED_MAX_SIZE]),
            "range" => arguments.extend(["--range-size", RANGE_SIZE]),
            _ => {}
        }
        if self.work != "put" || !self.is_large() {
            arguments.push("--keep");
        }
        arguments.iter().map(|word| word.replace(' ', "")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_new_objects_are_deleted() {
        let kept = |load: &&Load| load.arguments(None).iter().any(|word| word == "--keep");
        let deleted = LOADS.iter().filter(|load| !kept(load)).count();
        assert_eq!(deleted, 3);
        let line = LOADS[5].arguments(Some(7)).join(" ");
        assert_eq!(line, "put --size 8MiB --clients 8 --objects 8 --seconds 7");
    }

    #[test]
    fn loads_are_selected_by_whole_parts_of_their_names() {
        for load in &LOADS {
            assert_eq!(selected(&load.name()), [load]);
        }
        let names: Vec<String> = selected("cp,get-64mib")
            .into_iter()
            .map(Load::name)
            .collect();
        assert_eq!(names, ["get-64MiB-1", "get-64MiB-2", "cp-up", "cp-down"]);
        assert!(selected("put-4KiB-1,").is_empty());
        assert_eq!(selected(CLUSTER_LOADS).len(), 9);
    }
}
