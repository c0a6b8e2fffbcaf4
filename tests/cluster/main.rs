//! Fault tests with a cluster of `cairn` processes. Each file has one scenario.

mod changes;
mod commits;
mod gateway_dies;
mod hung_disk;
mod kill_nine_cluster;
mod load;
mod majority_lost;
mod memory;
mod missing_shards;
mod near_shards;
mod network_cut;
mod one_winner_two_gateways;
mod pairs_lost;
mod restored;
mod rolling_restart;
mod slow_down;
mod space_comes_back;
mod stops;
mod traces;
mod two_sites;
mod voters;
