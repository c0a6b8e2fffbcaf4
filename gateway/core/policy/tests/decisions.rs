//! Decisions on whole requests: examples, refused documents, comparison with a second evaluator.

#[cfg(test)]
#[path = "decisions/agreement.rs"]
mod agreement;
#[cfg(test)]
#[path = "decisions/anonymous.rs"]
mod anonymous;
#[cfg(test)]
#[path = "decisions/comparison.rs"]
mod comparison;
#[cfg(test)]
#[path = "decisions/documents.rs"]
mod documents;
#[cfg(test)]
#[path = "decisions/examples.rs"]
mod examples;
#[cfg(test)]
#[path = "decisions/lists.rs"]
mod lists;
#[cfg(test)]
#[path = "decisions/naive.rs"]
mod naive;
#[cfg(test)]
#[path = "decisions/operators.rs"]
mod operators;
#[cfg(test)]
#[path = "decisions/public.rs"]
mod public;
#[cfg(test)]
#[path = "decisions/random.rs"]
mod random;
#[cfg(test)]
#[path = "decisions/reasons.rs"]
mod reasons;
#[cfg(test)]
#[path = "decisions/speed.rs"]
mod speed;
#[cfg(test)]
#[path = "decisions/trust.rs"]
mod trust;
#[cfg(test)]
#[path = "decisions/world.rs"]
mod world;
