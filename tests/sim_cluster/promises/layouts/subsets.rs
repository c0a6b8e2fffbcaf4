//! Less damage never gives less service: whatever works after a set of faults works after each subset of that set.
//!
//! ```text
//!   a fault elsewhere, or none ── one disk of a machine fails ── the next disk ── ... ── the machine is off ── its zone is off
//! ```
//!
//! A machine that is off includes all its disks and its SSD, so each step of such a *sequence* includes the steps before it.
//! The store is used after each step, and nothing may begin to work again.

use std::collections::BTreeSet;

use super::{Coverage, NOTICED, Part, Trial, choices};
use crate::clients::new_bytes;

/// An operation works if so many attempts succeed in a row. Uploads alternate between the two gateways.
const ATTEMPTS: usize = 2;

/// What clients do with the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Operation {
    ReadAll,
    UploadInline,
    UploadCopies,
    UploadShards,
}

const UPLOADS: [(Operation, usize); 3] = [
    (Operation::UploadInline, 100),
    (Operation::UploadCopies, 16_384),
    (Operation::UploadShards, 131_072),
];

/// Orders of the devices, such that each subset of the devices is the beginning of some order.
fn orders_with_all_subsets(devices: &[Part]) -> Vec<Vec<Part>> {
    let mut orders: Vec<Vec<Part>> = Vec::new();
    for subset in (1..=devices.len()).flat_map(|count| choices(devices, count)) {
        let begins_with_subset = |order: &Vec<Part>| {
            let mut beginning = order.iter().take(subset.len());
            beginning.all(|device| subset.contains(device))
        };
        if !orders.iter().any(begins_with_subset) {
            let rest = devices.iter().filter(|device| !subset.contains(device));
            orders.push(subset.iter().chain(rest).cloned().collect());
        }
    }
    orders
}

impl Trial<'_> {
    /// Checks the rule for subsets of the devices of one machine at a time.
    pub(super) async fn fail_subsets(&mut self, coverage: Coverage) -> Result<(), String> {
        let mut machines = self.running();
        while let Some(id) = self.draw(&mut machines) {
            let (mut own, mut elsewhere) = (self.devices(), self.disks());
            own.retain(|device| device.is_in_machine(id));
            elsewhere.retain(|disk| !disk.is_in_machine(id));
            let mut orders = orders_with_all_subsets(&own);
            let drawn = self.draw(&mut orders.clone()).unwrap();
            if coverage == Coverage::Sample {
                orders = vec![drawn.clone()];
            }
            for order in orders {
                self.fail_in_sequence(None, id, order).await?;
            }
            let other_fault = self.draw(&mut elsewhere);
            self.fail_in_sequence(other_fault, id, drawn).await?;
            if coverage == Coverage::Sample {
                break;
            }
        }
        Ok(())
    }

    /// Fails the `devices` of a machine one after another, then the machine, and then its zone. Heals the store afterwards.
    async fn fail_in_sequence(
        &mut self,
        other_fault: Option<Part>,
        machine: u64,
        devices: Vec<Part>,
    ) -> Result<(), String> {
        let claim = self.claim(|claim| !claim.is_degraded).await?;
        // A repair within the sequence would restore service.
        self.hold_repair().await?;
        let mut steps = devices;
        steps.push(Part::Machines(vec![machine]));
        let domain = self.parts().into_iter().find(
            |part| matches!(part, Part::Machines(ids) if ids.len() > 1 && ids.contains(&machine)),
        );
        steps.extend(domain);

        let is_one_failure = other_fault.is_none() && self.cluster.shape.domain != "disk";
        let mut earlier = self.working_operations().await;
        if earlier.len() <= UPLOADS.len() {
            return Err(format!("only {earlier:?} work without any fault"));
        }
        let mut failed = Vec::from_iter(other_fault);
        for part in &failed {
            self.fail_noticeably(part).await;
        }
        for step in steps {
            self.fail_noticeably(&step).await;
            tokio::time::sleep(NOTICED).await;
            let working = self.working_operations().await;
            if let Some(operation) = working.difference(&earlier).next() {
                return Err(format!(
                    "{operation:?} fails after the failure of {failed:?}, but works once {step:?} has failed too"
                ));
            }
            failed.push(step);
            // This includes the objects that were acknowledged while the machine had lost only some disks.
            let lacks_reads = claim.reads > 0 && !working.contains(&Operation::ReadAll);
            let lacks_uploads = claim.uploads > Some(0)
                && UPLOADS.iter().any(|(upload, _)| !working.contains(upload));
            let is_off = matches!(failed.last(), Some(Part::Machines(_)));
            if is_one_failure && is_off && (lacks_reads || lacks_uploads) {
                return Err(format!(
                    "{claim:?}, but only {working:?} work after the failure of {failed:?}"
                ));
            }
            earlier = working;
        }
        let truth = self.cluster.network.truth();
        truth.count("subsets of faults compared", failed.len());
        self.heal().await?;
        if let Some(wrong) = self.objects.read().await.first() {
            return Err(format!("{wrong} after the return of {failed:?}"));
        }
        // Otherwise each sequence would take longer than the one before.
        self.objects.forget();
        Ok(())
    }

    async fn working_operations(&mut self) -> BTreeSet<Operation> {
        let mut working = BTreeSet::new();
        for (upload, length) in UPLOADS {
            let mut are_stored = true;
            for _ in 0..ATTEMPTS {
                are_stored &= self.objects.send(new_bytes(&mut self.random, length)).await;
            }
            working.extend(are_stored.then_some(upload));
        }
        if self.objects.read().await.is_empty() {
            working.insert(Operation::ReadAll);
        }
        working
    }
}
