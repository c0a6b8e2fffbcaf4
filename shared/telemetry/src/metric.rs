//! The definition of a metric, from which its series are created.

use std::collections::BTreeSet;
use std::marker::PhantomData;

use crate::counter::{Buckets, Counter, Gauge, Histogram, Registry};

/// A metric of the [catalog](crate::catalog), with series of the type `S` and `N` labels.
#[derive(Debug)]
pub struct Metric<S, const N: usize> {
    name: &'static str,
    help: &'static str,
    labels: [&'static str; N],
    series: PhantomData<fn() -> S>,
}

impl<S, const N: usize> Metric<S, N> {
    pub(crate) const fn new(
        name: &'static str,
        help: &'static str,
        labels: [&'static str; N],
    ) -> Self {
        Self {
            name,
            help,
            labels,
            series: PhantomData,
        }
    }

    /// Returns the name under which the metric is exported.
    #[must_use]
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Removes all series except those with the label values in `kept`.
    pub fn retain(&self, registry: &Registry, kept: &BTreeSet<Vec<String>>) {
        registry.retain(self.name, kept);
    }

    fn labels<'v>(&self, values: [&'v str; N]) -> Vec<(&'static str, &'v str)> {
        self.labels.into_iter().zip(values).collect()
    }
}

impl<const N: usize> Metric<Counter, N> {
    /// Returns the counter with these label values. Creates it if it does not exist.
    #[must_use]
    pub fn series(&self, registry: &Registry, values: [&str; N]) -> Counter {
        registry.counter(self.name, self.help, &self.labels(values))
    }
}

impl<const N: usize> Metric<Gauge, N> {
    /// Returns the gauge with these label values. Creates it if it does not exist.
    #[must_use]
    pub fn series(&self, registry: &Registry, values: [&str; N]) -> Gauge {
        registry.gauge(self.name, self.help, &self.labels(values))
    }
}

impl<const N: usize> Metric<Histogram, N> {
    /// Returns the histogram with these label values. Creates it if it does not exist.
    #[must_use]
    pub fn series(&self, registry: &Registry, buckets: Buckets, values: [&str; N]) -> Histogram {
        registry.histogram(self.name, self.help, buckets, &self.labels(values))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{catalog, prometheus};

    #[test]
    fn label_values_are_paired_with_the_names_of_the_catalog() {
        let registry = Registry::new();
        let requests = catalog::REQUESTS_TOTAL.series(&registry, ["GetObject", "200"]);
        requests.increment();
        let text = prometheus::render(&registry);
        let series = "cairn_requests_total{operation=\"GetObject\",status=\"200\"} 1\n";
        assert!(text.ends_with(series), "{text}");
    }

    #[test]
    #[cfg(debug_assertions)]
    #[should_panic(expected = "is not in the catalog")]
    fn a_metric_cannot_bypass_the_catalog() {
        let _gauge = Registry::new().gauge("cairn_undocumented", "Unknown.", &[]);
    }
}
