//! The state machine of the product, for the requests of `cairn_explorer::versions`.

use bytes::Bytes;
use cairn_explorer::versions::commands::{self, Target};
use cairn_explorer::versions::listing::Listing;
use cairn_explorer::versions::mirror::Record;
use cairn_explorer::versions::order::Told;
use cairn_explorer::versions::{Act, Bucket, Content, Key, Number, Version, Which, text_length};
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_state::apply::parts_digest;
use cairn_state::audit::audit;
use cairn_state_testing::State;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::find_version::Which as Found;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    AbortUpload, Attributes, ChangeEvent, ChangeRecord, CompleteUpload, Content as WireContent,
    CreateUpload, Extents, FindVersion, GetAnnotations, GetUsage, ListObjects, Origin, PutPart,
    Refusal, Reply, Versioning,
};

/// The name of the bucket. Its id is 1.
const NAME: &str = "photos";
/// Length of a chunk.
pub(crate) const CHUNK: u64 = 100_000;

/// The rows, and what the requests so far have told.
#[derive(Clone)]
pub(crate) struct Product {
    pub(crate) state: State,
    /// Session of the requests.
    session: u64,
    /// Row version of each write. Its place is the number of the version less one.
    ids: Vec<Bytes>,
    /// Position of the last change that was read.
    position: Bytes,
}

/// What a request has done.
pub(crate) struct Answer {
    pub(crate) told: Told,
    /// The new changes.
    pub(crate) changes: Vec<ChangeRecord>,
}

impl Product {
    pub(crate) fn new() -> Self {
        Self::at_level(FEATURE_LEVEL)
    }

    /// A bucket in a cluster at this feature level.
    pub(crate) fn at_level(level: u32) -> Self {
        let mut state = State::with_versioning_at(level, Versioning::None);
        let session = state.begin();
        let position = state.changes(&Bytes::new()).pop();
        Self {
            state,
            session,
            ids: Vec::new(),
            position: position.map(|last| last.position).unwrap_or_default(),
        }
    }

    /// Number of versions and delete markers that were written.
    pub(crate) fn written(&self) -> Number {
        Number::try_from(self.ids.len()).unwrap()
    }

    /// The row version of a number. Numbers that were never given have one that was never given.
    pub(crate) fn id(&self, number: Number) -> Bytes {
        let place = usize::try_from(number).unwrap().checked_sub(1);
        let id = place.and_then(|place| self.ids.get(place));
        id.cloned().unwrap_or_else(|| vec![0; 12].into())
    }

    /// The number of a row version, or 0 for one that was never given.
    pub(crate) fn number(&self, id: &[u8]) -> Number {
        let place = self.ids.iter().position(|one| one == id);
        place.map_or(0, |place| Number::try_from(place + 1).unwrap())
    }

    /// Carries out a request.
    pub(crate) fn act(&mut self, act: &Act) -> Answer {
        let reply = match *act {
            Act::Complete { key, content } => self.complete(key, content),
            _ => {
                let command = self.command(act);
                self.run(command)
            }
        };
        let changes = self.new_changes();
        let written = changes.iter().filter(|change| is_write(change));
        self.ids
            .extend(written.map(|change| change.version.clone()));
        Answer {
            told: commands::told(act, &reply, |id| self.number(id)).unwrap(),
            changes,
        }
    }

    /// The changes that no call has returned yet.
    pub(crate) fn new_changes(&mut self) -> Vec<ChangeRecord> {
        let changes = self.state.changes(&self.position);
        if let Some(last) = changes.last() {
            self.position = last.position.clone();
        }
        changes
    }

    /// Only commands with chunks need a session. The others leave no outcome behind.
    fn run(&mut self, command: Command) -> Reply {
        let content = match &command {
            Command::PutObject(put) => put.content.as_ref(),
            Command::PutAnnotation(put) => put.content.as_ref(),
            _ => None,
        };
        match content.and_then(|content| content.place.as_ref()) {
            Some(Place::Extents(_)) => self.state.run_in(self.session, command),
            _ => self.state.run(command),
        }
    }

    fn command(&mut self, act: &Act) -> Command {
        let origin = Origin {
            principal: "arn:aws:iam::000000000001:root".to_owned(),
            request: "request".to_owned(),
            salt: Bytes::from_static(b"salt"),
            replica_of: None,
        };
        let id = |number| self.id(number);
        let target = Target { bucket: 1, id: &id };
        let mut command = target.command(act, Some(origin)).unwrap();
        match (&mut command, act) {
            (Command::PutObject(put), Act::Put { content, .. }) if put.content.is_none() => {
                put.content = Some(self.chunks(*content));
            }
            (Command::PutAnnotation(put), Act::Annotate { name, text, .. })
                if put.content.is_none() =>
            {
                let content = Content {
                    etag: 0,
                    length: text_length(*name, *text),
                };
                put.content = Some(self.chunks(content));
            }
            _ => {}
        }
        command
    }

    /// The content of a long body, as chunks. Bodies with the same ETag have chunks in common.
    fn chunks(&mut self, content: Content) -> WireContent {
        let count = u8::try_from(content.length / CHUNK).unwrap();
        let name = u8::try_from(content.etag % 5).unwrap();
        let extents = (0..count).map(|place| self.state.extent(self.session, name + place));
        let extents = extents.collect();
        let manifest = self.state.stamp(self.session);
        WireContent {
            place: Some(Place::Extents(Extents { manifest, extents })),
            ..Default::default()
        }
    }

    /// Completes an upload of one part.
    fn complete(&mut self, key: Key, content: Content) -> Reply {
        let upload = self.state.stamp(self.session);
        let attributes = Some(Attributes {
            etag: content.etag.to_string(),
            ..Attributes::default()
        });
        let create = CreateUpload {
            bucket: 1,
            key: key.into(),
            upload: upload.clone(),
            ..CreateUpload::default()
        };
        self.state
            .done_in(self.session, Command::CreateUpload(create));
        let part = PutPart {
            bucket: 1,
            key: key.into(),
            upload: upload.clone(),
            number: 1,
            content: Some(self.chunks(content)),
            ..PutPart::default()
        };
        let abort = Command::AbortUpload(AbortUpload {
            bucket: 1,
            key: key.into(),
            upload: upload.clone(),
        });
        let mut reply = self.state.run_in(self.session, Command::PutPart(part));
        let complete = CompleteUpload {
            bucket: 1,
            key: key.into(),
            upload,
            revision: 1,
            parts_digest: parts_digest([(1, content.length, "")]).to_vec().into(),
            numbers: vec![1],
            attributes,
            ..CompleteUpload::default()
        };
        let complete = Command::CompleteUpload(complete);
        if reply.refusal() == Refusal::None {
            reply = self.state.run_in(self.session, complete);
        }
        // A quota can refuse either command, and the parts that stay behind would count against it.
        if reply.refusal() != Refusal::None {
            self.state.done_in(self.session, abort);
        }
        reply
    }

    /// The change as the model describes it, with numbers in place of row versions.
    pub(crate) fn record(&self, change: &ChangeRecord) -> Record {
        Record {
            version: self.number(&change.version),
            ..commands::record(change)
        }
    }

    /// Compares what queries tell about the bucket and these keys with the model.
    pub(crate) fn compare(&self, bucket: &Bucket, keys: &[Key]) -> Result<(), String> {
        self.compare_page(bucket, keys, &Listing::all())?;
        for key in keys {
            same(self.find(key, None), bucket.newest(key), "newest version")?;
            same(
                self.find(key, Some(Which::Null)),
                bucket.null(key),
                "null version",
            )?;
            for number in 1..=self.written() {
                let found = self.find(key, Some(Which::Number(number)));
                same(found, bucket.find(key, number), "version")?;
            }
            for version in bucket.versions(key) {
                let listed = self.annotations(key, version.number);
                same(listed, version.texts(), "annotations")?;
            }
        }
        self.compare_objects(bucket, keys)?;
        let usage = bucket.usage();
        for (bucket, account) in [(1, ""), (0, "alice")] {
            let query = GetUsage {
                bucket,
                account: account.to_owned(),
            };
            match self.state.answer(Asked::GetUsage(query)) {
                Kind::Usage(answer) => {
                    same(commands::usage(&answer.usage.unwrap()), usage, "usage")?;
                }
                other => return Err(format!("{other:?}")),
            }
        }
        let report = audit(&self.state).unwrap();
        if report.is_clean() {
            Ok(())
        } else {
            Err(format!("the metadata audit finds {report:?}"))
        }
    }

    /// The names and lengths of the annotations of a version.
    fn annotations(&self, key: Key, number: Number) -> Vec<(String, u64)> {
        let query = GetAnnotations {
            bucket: 1,
            key: key.into(),
            version: self.id(number),
            limit: 1_000,
            ..GetAnnotations::default()
        };
        let Kind::Annotations(answer) = self.state.answer(Asked::GetAnnotations(query)) else {
            panic!("there is no listing of annotations");
        };
        let annotations = answer.annotations.into_iter();
        let texts = annotations.map(|one| (one.name, one.content.unwrap_or_default().length));
        texts.collect()
    }

    /// Compares the listing of objects, which shows no versions.
    fn compare_objects(&self, bucket: &Bucket, keys: &[Key]) -> Result<(), String> {
        let query = ListObjects {
            bucket: 1,
            limit: 1_000,
            ..ListObjects::default()
        };
        let Kind::List(page) = self.state.answer(Asked::ListObjects(query)) else {
            return Err("there is no listing of objects".to_owned());
        };
        let objects = keys.iter().filter_map(|key| bucket.object(key));
        let lengths: Vec<u64> = objects.map(|one| one.content.length).collect();
        let listed = page.objects.iter().map(|one| one.length);
        same(
            listed.collect::<Vec<u64>>(),
            lengths,
            "lengths of the objects",
        )
    }

    /// Compares a page of versions with the model.
    pub(crate) fn compare_page(
        &self,
        bucket: &Bucket,
        keys: &[Key],
        asked: &Listing,
    ) -> Result<(), String> {
        let id = |number| self.id(number);
        let query = Target { bucket: 1, id: &id }.list(asked);
        let Kind::Versions(answer) = self.state.answer(Asked::ListVersions(query)) else {
            return Err("there is no listing of versions".to_owned());
        };
        let page = commands::page(&answer, keys, |id| self.number(id))?;
        same(page, bucket.page(asked), "page")
    }

    fn find(&self, key: Key, which: Option<Which>) -> Option<Version> {
        let id = |number| self.id(number);
        let query = Target { bucket: 1, id: &id }.find(NAME, key, which);
        match self.state.answer(Asked::FindVersion(query)) {
            Kind::Found(found) => found.object.map(|one| self.version(&one)),
            other => panic!("{other:?}"),
        }
    }

    fn version(&self, object: &cairn_wire::metadata::Object) -> Version {
        commands::version(object, |id| self.number(id))
    }

    /// The version that was the newest at a time, or the first time that the bucket knows.
    pub(crate) fn as_of(&self, key: Key, time_ms: u64) -> Result<Option<Version>, u64> {
        let query = FindVersion {
            bucket: NAME.to_owned(),
            key: key.into(),
            which: Some(Found::AsOfMs(time_ms)),
            ..FindVersion::default()
        };
        match self.state.answer(Asked::FindVersion(query)) {
            Kind::Found(found) if found.earliest_ms != 0 => Err(found.earliest_ms),
            Kind::Found(found) => Ok(found.object.map(|one| self.version(&one))),
            other => panic!("{other:?}"),
        }
    }
}

/// Whether a change creates a version or a delete marker.
fn is_write(change: &ChangeRecord) -> bool {
    matches!(
        change.event(),
        ChangeEvent::ObjectPut
            | ChangeEvent::ObjectCopied
            | ChangeEvent::UploadCompleted
            | ChangeEvent::MarkerCreated
    )
}

/// Compares an answer of the product with that of the model.
pub(crate) fn same<T: PartialEq + std::fmt::Debug>(
    told: T,
    expected: T,
    what: &str,
) -> Result<(), String> {
    if told == expected {
        Ok(())
    } else {
        Err(format!("{what}: {told:?} instead of {expected:?}"))
    }
}
