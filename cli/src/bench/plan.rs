//! Chooses the requests of the load. A plan uses neither a clock nor the network, so it gives the same requests in
//! every run with one client.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use cairn_digest::Sha256;

use super::sizes::ObjectSizes;
use crate::args::Work;

/// Number of keys in one LIST.
const PAGE: u64 = 1_000;
/// Number of keys that each client creates and deletes in turn during churn.
const CHURN_KEYS: u64 = 8;

/// A request before it is signed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Request {
    pub(super) method: &'static str,
    pub(super) path: String,
    /// The query in canonical form.
    pub(super) query: String,
    /// The number and the length of the body.
    pub(super) body: Option<(u64, u64)>,
    /// The bytes that a GET asks for, if not all.
    pub(super) range: Option<Range<u64>>,
    /// The length that the body of the answer must have, if it is known.
    pub(super) answer_len: Option<u64>,
}

/// An operation on every object of a folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Each {
    Put,
    Delete,
}

/// Where the objects lie in their bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyOrder {
    /// The keys of a folder are neighbours, in the order of their numbers.
    Ascending,
    /// The keys of all folders are mixed.
    Random,
}

impl KeyOrder {
    fn key(self, folder: &str, number: u64) -> String {
        let ascending = format!("{folder}/{number:010}");
        match self {
            Self::Ascending => ascending,
            Self::Random => {
                let hash = Sha256::of(ascending.as_bytes());
                let digits = hex::encode(hash.split_at(16).0);
                format!("{digits}/{number:010}")
            }
        }
    }
}

#[derive(Clone, Debug)]
enum Kind {
    /// A single request.
    Once(Request),
    /// Every object of a folder once.
    Each(Each),
    /// Each client deletes this many of its new objects.
    DeleteOwn(BTreeMap<u16, u64>),
    /// Requests until the time is over.
    Work(Work),
}

/// The requests of all clients.
#[derive(Debug)]
pub(super) struct Plan {
    bucket: String,
    /// The folder with the existing objects.
    folder: String,
    /// The folder for new objects.
    fresh: String,
    objects: u64,
    sizes: ObjectSizes,
    order: KeyOrder,
    kind: Kind,
    /// The number of requests after which the plan ends.
    limit: Option<u64>,
    /// The number of requests so far, if there is a limit.
    planned: AtomicU64,
    /// The number of existing objects that all clients have visited.
    visited: AtomicU64,
    /// The distance between two objects that are read one after the other.
    stride: u64,
}

/// The progress of one client.
#[derive(Clone, Debug)]
pub(super) struct Turn {
    client: u16,
    random: u64,
    /// The number of objects that this client has created.
    put: u64,
    /// The number of the first of these objects that still exists.
    deleted: u64,
}

impl Plan {
    /// Plans `work` on the objects of `folder`. New objects go to `fresh`.
    pub(super) fn work(
        bucket: &str,
        work: Work,
        folder: &str,
        fresh: &str,
        objects: u64,
        sizes: ObjectSizes,
    ) -> Self {
        Self {
            bucket: bucket.to_owned(),
            folder: folder.to_owned(),
            fresh: fresh.to_owned(),
            objects,
            sizes,
            order: KeyOrder::Ascending,
            kind: Kind::Work(work),
            limit: None,
            planned: AtomicU64::new(0),
            visited: AtomicU64::new(0),
            stride: stride(objects),
        }
    }

    /// Ends the plan after this many requests.
    pub(super) fn limited_to(self, limit: Option<u64>) -> Self {
        Self { limit, ..self }
    }

    pub(super) fn in_order(self, order: KeyOrder) -> Self {
        Self { order, ..self }
    }

    /// Plans one request for every object of a folder.
    pub(super) fn each(
        bucket: &str,
        what: Each,
        folder: &str,
        objects: u64,
        sizes: ObjectSizes,
    ) -> Self {
        Self {
            kind: Kind::Each(what),
            ..Self::work(bucket, Work::Put, folder, folder, objects, sizes)
        }
    }

    /// Plans one request for a key, or for the bucket if the key is empty.
    pub(super) fn once(bucket: &str, method: &'static str, key: &str) -> Self {
        let slash = if key.is_empty() { "" } else { "/" };
        let request = Request {
            method,
            path: format!("/{bucket}{slash}{key}"),
            body: (method == "PUT").then_some((0, 0)),
            ..Request::default()
        };
        Self {
            kind: Kind::Once(request),
            ..Self::work(bucket, Work::Put, "", "", 0, ObjectSizes::fixed(0))
        }
    }

    /// The initial progress of a client.
    pub(super) fn client(&self, client: u16) -> Turn {
        Turn {
            client,
            random: 0x9E37_79B9_7F4A_7C15_u64.wrapping_mul(u64::from(client) + 1),
            put: 0,
            deleted: 0,
        }
    }

    /// Plans the deletion of the new objects. They are numbered from 0 in each client's own folder.
    pub(super) fn deletion_of_new(&self, turns: &[Turn]) -> Self {
        let keys = turns
            .iter()
            .map(|turn| (turn.client, turn.put.min(self.own_keys())));
        Self {
            kind: Kind::DeleteOwn(keys.collect()),
            order: self.order,
            ..Self::work(&self.bucket, Work::Put, "", &self.fresh, 0, self.sizes)
        }
    }

    /// The next request of a client. Returns `None` at the end of the plan.
    pub(super) fn next(&self, turn: &mut Turn) -> Option<Request> {
        if let Some(limit) = self.limit
            && self.planned.fetch_add(1, Ordering::Relaxed) >= limit
        {
            return None;
        }
        match &self.kind {
            // Only the first client sends it, and only once.
            Kind::Once(request) => {
                let first = turn.client == 0 && turn.put == 0;
                turn.put += 1;
                first.then(|| request.clone())
            }
            Kind::Each(what) => self.one_of(*what),
            Kind::DeleteOwn(keys) => {
                (turn.deleted < *keys.get(&turn.client)?).then(|| self.delete(turn))
            }
            Kind::Work(Work::Delete) => None,
            Kind::Work(Work::Put) => Some(self.put(turn)),
            Kind::Work(Work::Overwrite) => Some(self.overwrite(turn)),
            Kind::Work(Work::Range) => Some(self.range(turn)),
            Kind::Work(Work::Get) => Some(self.known("GET")),
            Kind::Work(Work::Head) => Some(self.known("HEAD")),
            Kind::Work(Work::List) => Some(self.page(turn)),
            Kind::Work(Work::Mixed) => Some(self.mixed(turn)),
            Kind::Work(Work::Churn) => Some(self.churn(turn)),
        }
    }

    fn one_of(&self, what: Each) -> Option<Request> {
        let number = self.visited.fetch_add(1, Ordering::Relaxed);
        if number >= self.objects {
            return None;
        }
        let (method, body) = match what {
            Each::Put => ("PUT", Some((number, self.sizes.of(number)))),
            Each::Delete => ("DELETE", None),
        };
        Some(self.request(method, &self.existing(number), body))
    }

    fn put(&self, turn: &mut Turn) -> Request {
        let number = turn.put;
        turn.put += 1;
        // All bodies of a run are different.
        let body = (u64::from(turn.client) << 48) | number;
        self.request(
            "PUT",
            &self.own(turn.client, number),
            Some((body, self.sizes.of(body))),
        )
    }

    /// Deletes the oldest of the client's new objects.
    fn delete(&self, turn: &mut Turn) -> Request {
        let number = turn.deleted;
        turn.deleted += 1;
        self.request("DELETE", &self.own(turn.client, number), None)
    }

    fn known(&self, method: &'static str) -> Request {
        let number = self.next_to_read();
        Request {
            answer_len: (method == "GET").then(|| self.sizes.of(number)),
            ..self.request(method, &self.existing(number), None)
        }
    }

    /// The object keeps its size, which later reads expect. It is chosen at random, because objects that are overwritten in
    /// a fixed order would leave no fragmented garbage.
    fn overwrite(&self, turn: &mut Turn) -> Request {
        let number = turn.draw() % self.objects.max(1);
        let body = (turn.draw(), self.sizes.of(number));
        self.request("PUT", &self.existing(number), Some(body))
    }

    fn range(&self, turn: &mut Turn) -> Request {
        let number = self.next_to_read();
        Request {
            range: Some(self.sizes.range_of(number, turn.draw())),
            answer_len: Some(self.sizes.range),
            ..self.request("GET", &self.existing(number), None)
        }
    }

    /// Reads visit all objects before they repeat an object, so no cache that is smaller than the objects serves them.
    fn next_to_read(&self) -> u64 {
        let objects = self.objects.max(1);
        self.visited.fetch_add(1, Ordering::Relaxed) % objects * self.stride % objects
    }

    /// Lists one page of keys, after a random key. In ascending order, a whole page follows that key.
    fn page(&self, turn: &mut Turn) -> Request {
        let mut query = format!("list-type=2&max-keys={PAGE}");
        if self.order == KeyOrder::Ascending {
            query.push_str(&format!("&prefix={}%2F", encoded(&self.folder)));
        }
        if self.objects > PAGE {
            let after = turn.draw() % (self.objects - PAGE);
            query.push_str("&start-after=");
            query.push_str(&encoded(&self.existing(after)));
        }
        Request {
            method: "GET",
            path: format!("/{}", self.bucket),
            query,
            ..Request::default()
        }
    }

    fn mixed(&self, turn: &mut Turn) -> Request {
        match turn.draw() % 100 {
            0..45 => self.known("GET"),
            45..75 => self.known("HEAD"),
            75..85 if turn.deleted < turn.put => self.delete(turn),
            _ => self.put(turn),
        }
    }

    fn churn(&self, turn: &mut Turn) -> Request {
        match turn.draw() % 100 {
            0..45 => self.known("GET"),
            45..70 => self.known("HEAD"),
            70..80 => self.overwrite(turn),
            _ if turn.put - turn.deleted < CHURN_KEYS => self.put(turn),
            _ => self.delete(turn),
        }
    }

    /// The number of keys after which a client uses its first key again.
    fn own_keys(&self) -> u64 {
        if matches!(self.kind, Kind::Work(Work::Churn)) {
            CHURN_KEYS
        } else {
            u64::MAX
        }
    }

    fn existing(&self, number: u64) -> String {
        self.order.key(&self.folder, number)
    }

    fn own(&self, client: u16, number: u64) -> String {
        let folder = format!("{}/{client}", self.fresh);
        self.order.key(&folder, number % self.own_keys())
    }

    fn request(&self, method: &'static str, key: &str, body: Option<(u64, u64)>) -> Request {
        Request {
            method,
            path: format!("/{}/{key}", self.bucket),
            body,
            ..Request::default()
        }
    }
}

impl Turn {
    /// The xorshift64 generator.
    fn draw(&mut self) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random
    }
}

/// A stride with which a walk visits all objects, in another order than they were written. It is close to the fraction of
/// the square root of 2, which is independent of the golden ratio that decides the sizes.
fn stride(objects: u64) -> u64 {
    let is_coprime = |stride: &u64| {
        let (mut divisor, mut rest) = (*stride, objects);
        while rest != 0 {
            (divisor, rest) = (rest, divisor % rest);
        }
        divisor == 1
    };
    (objects * 414 / 1_000..objects)
        .find(is_coprime)
        .unwrap_or(1)
}

/// Encodes a key for a query. Keys contain only letters, digits, `-` and `/`.
fn encoded(text: &str) -> String {
    text.replace('/', "%2F")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const SIZES: ObjectSizes = ObjectSizes {
        smallest: 7,
        largest: 7_000,
        range: 5,
    };

    #[test]
    fn random_keys_are_scattered_and_every_plan_finds_them_again() {
        let paths = |plan: Plan| -> Vec<String> {
            let requests = first(&plan.in_order(KeyOrder::Random), 0, 5_000);
            requests.into_iter().map(|request| request.path).collect()
        };
        let created = paths(Plan::each("b", Each::Put, "there", 5_000, SIZES));
        let starts = BTreeSet::from_iter(created.iter().map(|path| &path[3..5]));
        assert_eq!(starts.len(), 256);
        let read = BTreeSet::from_iter(paths(plan(Work::Get)));
        assert_eq!(read, BTreeSet::from_iter(created));

        let puts = plan(Work::Put).in_order(KeyOrder::Random);
        let mut turn = puts.client(0);
        let put = puts.next(&mut turn).unwrap();
        assert!(!read.contains(&put.path));
        assert_eq!(
            first(&puts.deletion_of_new(&[turn]), 0, 1)[0].path,
            put.path
        );
    }

    fn plan(work: Work) -> Plan {
        Plan::work("b", work, "there", "new", 5_000, SIZES)
    }

    fn first(plan: &Plan, client: u16, calls: usize) -> Vec<Request> {
        let mut turn = plan.client(client);
        std::iter::from_fn(|| plan.next(&mut turn))
            .take(calls)
            .collect()
    }

    #[test]
    fn no_two_clients_put_the_same_key_or_body() {
        let plan = plan(Work::Put);
        let all: Vec<_> = (0..4)
            .flat_map(|client| first(&plan, client, 100))
            .collect();
        let keys: BTreeSet<_> = all.iter().map(|asked| &asked.path).collect();
        let bodies: BTreeSet<_> = all.iter().filter_map(|asked| asked.body).collect();
        assert_eq!((keys.len(), bodies.len()), (400, 400));
        assert!(
            all.iter()
                .all(|asked| asked.path.starts_with("/b/new/") && asked.method == "PUT")
        );
    }

    #[test]
    fn reads_and_overwrites_ask_for_what_is_there() {
        for (work, method) in [
            (Work::Get, "GET"),
            (Work::Head, "HEAD"),
            (Work::Overwrite, "PUT"),
        ] {
            let asked = first(&plan(work), 3, 1_000);
            let keys: BTreeSet<_> = asked.iter().map(|asked| &asked.path).collect();
            assert!(keys.len() > 800, "they are drawn from all: {}", keys.len());
            for request in &asked {
                let number = request.path.strip_prefix("/b/there/").unwrap();
                assert!(number.len() == 10 && number.parse::<u64>().unwrap() < 5_000);
                assert_eq!(request.method, method);
                assert_eq!(request.body.is_some(), method == "PUT");
            }
        }
    }

    #[test]
    fn all_requests_agree_on_the_size_of_an_object() {
        let created = first(&Plan::each("b", Each::Put, "there", 5_000, SIZES), 0, 5_000);
        let sizes: BTreeMap<_, _> = created
            .into_iter()
            .map(|put| (put.path, put.body.unwrap().1))
            .collect();
        for get in first(&plan(Work::Get), 1, 100) {
            assert_eq!(get.answer_len, Some(sizes[&get.path]));
        }
        for put in first(&plan(Work::Overwrite), 1, 100) {
            assert_eq!(put.body.unwrap().1, sizes[&put.path]);
        }
        for get in first(&plan(Work::Range), 1, 100) {
            assert!(get.range.unwrap().end <= sizes[&get.path]);
            assert_eq!(get.answer_len, Some(5));
        }
    }

    #[test]
    fn a_page_begins_where_a_whole_page_follows() {
        let asked = first(&plan(Work::List), 0, 100);
        for request in &asked {
            let (_, after) = request.query.split_once("start-after=there%2F").unwrap();
            assert!(after.parse::<u64>().unwrap() < 4_000);
        }
        let few = Plan::work("b", Work::List, "there", "new", 1_000, SIZES);
        assert_eq!(
            first(&few, 0, 1)[0].query,
            "list-type=2&max-keys=1000&prefix=there%2F"
        );
    }

    #[test]
    fn a_mix_has_its_shares_and_deletes_only_what_it_has_put() {
        let asked = first(&plan(Work::Mixed), 1, 10_000);
        let count = |method| asked.iter().filter(|asked| asked.method == method).count();
        assert!((4_300..4_700).contains(&count("GET")));
        assert!((2_800..3_200).contains(&count("HEAD")));
        assert!((1_400..1_600).contains(&count("PUT")));
        assert!((900..1_100).contains(&count("DELETE")));
        let mut there = BTreeSet::new();
        for request in &asked {
            match request.method {
                "PUT" => assert!(there.insert(&request.path)),
                "DELETE" => assert!(there.remove(&request.path)),
                _ => {}
            }
        }
    }

    #[test]
    fn churn_keeps_to_a_bounded_set_of_keys_and_all_are_cleaned_up() {
        let plan = Plan::work("b", Work::Churn, "there", "new", 50, SIZES);
        let mut turn = plan.client(1);
        let asked: Vec<_> = (0..10_000).filter_map(|_| plan.next(&mut turn)).collect();
        let (new, old): (Vec<_>, Vec<_>) = asked
            .iter()
            .partition(|asked| asked.path.starts_with("/b/new/"));
        let count =
            |all: &[&Request], method| all.iter().filter(|asked| asked.method == method).count();
        for share in [
            count(&old, "PUT"),
            count(&new, "PUT"),
            count(&new, "DELETE"),
        ] {
            assert!((900..1_100).contains(&share), "{share}");
        }
        assert_eq!(count(&old, "DELETE"), 0);
        let mut there = BTreeSet::new();
        for request in &new {
            match request.method {
                "PUT" => assert!(there.insert(&request.path)),
                _ => assert!(there.remove(&request.path)),
            }
        }
        let keys: BTreeSet<_> = new.iter().map(|asked| &asked.path).collect();
        assert_eq!(keys.len() as u64, CHURN_KEYS);
        let deleted = first(&plan.deletion_of_new(&[turn]), 1, 100);
        assert!(deleted.iter().map(|asked| &asked.path).eq(keys));
    }

    #[test]
    fn a_limited_plan_reads_each_object_once_whoever_asks() {
        for objects in [1, 2, 12, 64, 1_000] {
            let plan = Plan::work("b", Work::Get, "there", "new", objects, SIZES)
                .limited_to(Some(objects));
            let all = [first(&plan, 0, 5), first(&plan, 1, 5_000)].concat();
            let keys: BTreeSet<_> = all.iter().map(|asked| &asked.path).collect();
            assert_eq!((all.len() as u64, keys.len() as u64), (objects, objects));
        }
    }

    #[test]
    fn each_object_has_its_turn_once_whoever_asks() {
        let plan = Plan::each("b", Each::Put, "there", 10, SIZES);
        let all: Vec<_> = [0, 1]
            .into_iter()
            .flat_map(|client| first(&plan, client, 6))
            .collect();
        let keys: BTreeSet<_> = all.iter().map(|asked| &asked.path).collect();
        assert_eq!((all.len(), keys.len()), (10, 10));
        let gone = Plan::each("b", Each::Delete, "there", 1, SIZES);
        assert_eq!(
            first(&gone, 0, 9),
            [Request {
                method: "DELETE",
                path: "/b/there/0000000000".to_owned(),
                ..Request::default()
            }]
        );
    }

    #[test]
    fn one_request_is_sent_once() {
        let plan = Plan::once("b", "PUT", "");
        assert_eq!(first(&plan, 0, 9).len(), 1);
        assert_eq!(first(&plan, 1, 9).len(), 0);
        assert_eq!(first(&plan, 0, 1)[0].path, "/b");
        assert_eq!(first(&Plan::once("b", "HEAD", "k"), 0, 1)[0].path, "/b/k");
    }
}
