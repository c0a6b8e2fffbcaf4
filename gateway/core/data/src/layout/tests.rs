use std::sync::Arc;

use cairn_fakes::{FakeMetadata, HandClock};
use cairn_model::{Coding, limits};
use proptest::prelude::*;

use super::*;
use crate::metadata::Metadata;
use crate::tuning;

/// The kind of a part and the lengths of its pieces.
#[derive(Clone, Debug)]
enum Shape {
    Inline(u8),
    Extents(Vec<u8>),
    Pages(Vec<Vec<u8>>),
}

fn lengths() -> impl Strategy<Value = Vec<u8>> {
    proptest::collection::vec(1_u8..20, 1..5)
}

fn shape() -> impl Strategy<Value = Shape> {
    prop_oneof![
        (1_u8..20).prop_map(Shape::Inline),
        lengths().prop_map(Shape::Extents),
        proptest::collection::vec(lengths(), 1..4).prop_map(Shape::Pages),
    ]
}

/// Builds an object and records the piece and the offset of each of its bytes.
#[derive(Default)]
struct Builder {
    pieces: u8,
    bytes: Vec<(u8, u64)>,
    manifests: u8,
}

impl Builder {
    fn piece(&mut self, offset: u64, length: u8) -> u8 {
        self.pieces += 1;
        let piece = self.pieces;
        self.bytes
            .extend((0..u64::from(length)).map(|at| (piece, offset + at)));
        piece
    }

    fn extent(&mut self, length: u8) -> wire::ExtentRead {
        let piece = self.piece(3, length);
        wire::ExtentRead {
            sha256: vec![piece; 32].into(),
            offset: 3,
            length: length.into(),
            chunk_length: u32::from(length) + 7,
            ..Default::default()
        }
    }

    fn part(&mut self, fake: &FakeMetadata, number: u32, shape: &Shape) -> wire::PartRead {
        let before = self.bytes.len();
        let place = match shape {
            Shape::Inline(length) => {
                let piece = self.piece(0, *length);
                wire::part_read::Place::Inline(vec![piece; usize::from(*length)].into())
            }
            Shape::Extents(lengths) => {
                let extents = lengths.iter().map(|length| self.extent(*length)).collect();
                wire::part_read::Place::Extents(wire::ExtentList { extents })
            }
            Shape::Pages(pages) => {
                self.manifests += 1;
                let manifest = Bytes::from(vec![self.manifests; 16]);
                let pages: Vec<Vec<_>> = pages
                    .iter()
                    .map(|lengths| lengths.iter().map(|length| self.extent(*length)).collect())
                    .collect();
                let count = u32::try_from(pages.len()).unwrap();
                fake.put_pages(&manifest, pages);
                let length = (self.bytes.len() - before) as u64;
                wire::part_read::Place::Pages(wire::Pages {
                    manifest,
                    pages: count,
                    length,
                })
            }
        };
        wire::PartRead {
            number,
            length: (self.bytes.len() - before) as u64,
            place: Some(place),
            ..Default::default()
        }
    }
}

fn build(fake: &FakeMetadata, shapes: &[Shape]) -> (wire::Object, Vec<(u8, u64)>) {
    let mut builder = Builder::default();
    let parts: Vec<wire::PartRead> = (1..)
        .zip(shapes)
        .map(|(number, shape)| builder.part(fake, number, shape))
        .collect();
    let manifest = Bytes::from_static(&[0xee; 16]);
    let length = builder.bytes.len() as u64;
    let pages = fake.put_part_list(&manifest, parts);
    let object = wire::Object {
        length,
        place: Some(wire::object::Place::PartPages(wire::PartPages {
            manifest,
            pages,
            length,
        })),
        ..Default::default()
    };
    (object, builder.bytes)
}

async fn walk(mut layout: Layout) -> Result<Vec<(u8, u64)>, QueryError> {
    let mut bytes = Vec::new();
    while let Some(run) = layout.next().await? {
        match run {
            Run::Inline {
                bytes: all, wanted, ..
            } => {
                bytes.extend(wanted.map(|at| (all[at], at as u64)));
            }
            Run::Chunk(run) => {
                let piece = run.chunk.sha256.0[0];
                bytes.extend((run.offset..run.offset + run.length).map(|at| (piece, at)));
            }
            Run::Encrypted(range) => panic!("{range:?} is not encrypted"),
        }
    }
    Ok(bytes)
}

fn rig() -> (Arc<FakeMetadata>, Pages) {
    let fake = Arc::new(FakeMetadata::new(Coding::new(1, 0).unwrap(), 1));
    let metadata = Metadata::new(fake.clone(), Arc::new(HandClock::new()));
    (fake, Pages::new(metadata))
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread()
        .build()
        .unwrap()
        .block_on(future)
}

proptest! {
    #[test]
    fn any_range_of_any_object_is_its_bytes_in_order(
        shapes in proptest::collection::vec(shape(), 1..7),
        cuts in proptest::collection::vec(any::<(prop::sample::Index, prop::sample::Index)>(), 1..4),
    ) {
        let (fake, pages) = rig();
        let (object, bytes) = build(&fake, &shapes);
        for cut in cuts {
            let (one, two) = (cut.0.index(bytes.len() + 1), cut.1.index(bytes.len() + 1));
            let range = one.min(two)..one.max(two);
            let asked = range.start as u64..range.end as u64;
            let layout = Layout::new(pages.clone(), DomainId(1), &object, asked);
            prop_assert_eq!(block_on(walk(layout)).unwrap(), &bytes[range]);
        }
        let beyond = Layout::new(pages, DomainId(1), &object, 0..object.length + 1);
        prop_assert_eq!(block_on(walk(beyond)), Err(MALFORMED), "never silently short");
    }

    #[test]
    fn parts_are_found_where_they_lie(shapes in proptest::collection::vec(shape(), 1..7)) {
        let (fake, pages) = rig();
        let (object, bytes) = build(&fake, &shapes);
        let Some(wire::object::Place::PartPages(list)) = &object.place else { unreachable!() };
        let mut start = 0;
        for number in 1..=u32::try_from(shapes.len()).unwrap() {
            let (range, part) = block_on(find_part(&pages, list, number)).unwrap().unwrap();
            prop_assert_eq!((range.start, range.end), (start, start + part.length));
            start = range.end;
        }
        prop_assert_eq!(start, bytes.len() as u64);
        let none = block_on(find_part(&pages, list, 9_999)).unwrap();
        prop_assert!(none.is_none());
    }
}

/// Creates the part list of a multipart object with `parts` parts of three bytes.
fn of_parts(fake: &FakeMetadata, manifest: u32, parts: u32) -> wire::PartPages {
    let part = |number: u32| wire::PartRead {
        number,
        length: 3,
        place: Some(wire::part_read::Place::Inline(Bytes::from_static(b"abc"))),
        ..Default::default()
    };
    let manifest = Bytes::copy_from_slice(&u128::from(manifest).to_be_bytes());
    let list = (1..=parts).map(part).collect();
    wire::PartPages {
        pages: fake.put_part_list(&manifest, list),
        manifest,
        length: u64::from(parts) * 3,
    }
}

/// Otherwise every range deep inside a long object would cost a query for each page before it.
#[test]
fn the_pages_before_a_range_are_read_once_and_many_at_a_time() {
    let (fake, pages) = rig();
    let list = of_parts(&fake, 1, 313);
    assert_eq!(list.pages, 157);
    let object = wire::Object {
        length: list.length,
        place: Some(wire::object::Place::PartPages(list.clone())),
        ..Default::default()
    };
    let asked = || fake.answered();
    let cost = |at: u64| {
        let before = asked();
        let layout = Layout::new(pages.clone(), DomainId(1), &object, at..at + 1);
        assert_eq!(
            block_on(walk(layout)).unwrap(),
            [(b"abc"[at as usize % 3], at % 3)]
        );
        asked() - before
    };
    let first = u64::from(list.pages.div_ceil(tuning::PAGES_AT_ONCE)) + 1;
    assert_eq!(cost(list.length - 1), first);
    assert!(first < 20, "{first}");
    for at in [list.length - 1, 0, 6, 500] {
        assert_eq!(cost(at), 1, "{at}");
    }
    let before = asked();
    let (range, part) = block_on(find_part(&pages, &list, 313)).unwrap().unwrap();
    assert_eq!((range, part.number), (936..939, 313));
    assert!(block_on(find_part(&pages, &list, 314)).unwrap().is_none());
    assert_eq!(asked() - before, 1);
}

/// Of each encrypted part, the whole segments that hold the range are read.
#[test]
fn ranges_of_encrypted_parts_are_whole_segments() {
    const CELL: u64 = limits::CELL_LEN as u64;
    let (fake, pages) = rig();
    let extent = |piece: u8, length: u64| wire::ExtentRead {
        sha256: vec![piece; 32].into(),
        length: u32::try_from(length).unwrap(),
        chunk_length: u32::try_from(length).unwrap(),
        ..Default::default()
    };
    let body = |number: u8| Bytes::from(vec![number; 16]);
    let (long, short) = (3 * segments::SEGMENT_LEN + 5, 10);
    let part = |number: u8, length, place| wire::PartRead {
        number: number.into(),
        length,
        place: Some(place),
        body: body(number),
        ..Default::default()
    };
    let extents = wire::ExtentList {
        extents: vec![extent(1, 2 * CELL), extent(2, CELL + 21)],
    };
    let parts = vec![
        part(1, long, wire::part_read::Place::Extents(extents)),
        part(2, short, wire::part_read::Place::Inline(vec![3; 26].into())),
        part(3, short, wire::part_read::Place::Inline(vec![4; 26].into())),
    ];
    let manifest = Bytes::from_static(&[0xee; 16]);
    let length = long + 2 * short;
    let object = wire::Object {
        length,
        place: Some(wire::object::Place::PartPages(wire::PartPages {
            pages: fake.put_part_list(&manifest, parts),
            manifest,
            length,
        })),
        ..Default::default()
    };
    let runs = |range: Range<u64>| {
        let mut layout = Layout::new(pages.clone(), DomainId(1), &object, range);
        block_on(async {
            let mut seen = Vec::new();
            while let Some(run) = layout.next().await.unwrap() {
                seen.push(match run {
                    Run::Inline { bytes, wanted, .. } => {
                        (bytes[0], wanted.start as u64..wanted.end as u64)
                    }
                    Run::Chunk(run) => (run.chunk.sha256.0[0], run.offset..run.offset + run.length),
                    Run::Encrypted(range) => (range.body[0] + 100, range.wanted),
                });
            }
            seen
        })
    };
    let third = 2 * segments::SEGMENT_LEN;
    assert_eq!(runs(0..1), [(101, 0..1), (1, 0..CELL)]);
    assert_eq!(
        runs(third - 1..long + 1),
        [
            (101, third - 1..long),
            (1, CELL..2 * CELL),
            (2, 0..CELL + 21),
            (102, 0..1),
            (3, 0..26),
        ]
    );
    let last = [(103, 9..10), (4, 0..26)];
    assert_eq!(runs(length - 1..length), last);
}

#[test]
fn the_page_cache_is_bounded() {
    let (fake, pages) = rig();
    let cost = |manifest: u32| {
        let list = of_parts(&fake, manifest, 5);
        let before = fake.answered();
        let found = block_on(pages.find(&list.manifest, list.pages, |end| end.parts < 5));
        let end = pages::End {
            bytes: 12,
            parts: 4,
        };
        assert_eq!(found.unwrap(), Some((2, end)));
        fake.answered() - before
    };
    let most = u32::try_from(tuning::MANIFESTS_KNOWN).unwrap();
    for manifest in 0..most {
        assert_eq!([cost(manifest), cost(manifest)], [1, 0]);
    }
    assert_eq!([cost(0), cost(most), cost(most), cost(0)], [0, 1, 0, 1]);
}

#[test]
fn rows_that_make_no_sense_are_errors() {
    let (_, pages) = rig();
    let good = wire::ExtentRead {
        sha256: Bytes::from_static(&[1; 32]),
        length: 5,
        chunk_length: 5,
        ..Default::default()
    };
    let beyond = wire::ExtentRead {
        offset: 1,
        ..good.clone()
    };
    let nameless = wire::ExtentRead {
        sha256: Bytes::from_static(b"short"),
        ..good.clone()
    };
    for (extent, fine) in [(good, true), (beyond, false), (nameless, false)] {
        let list = wire::ExtentList {
            extents: vec![extent],
        };
        let object = wire::Object {
            length: 5,
            place: Some(wire::object::Place::Extents(list)),
            ..Default::default()
        };
        let layout = Layout::new(pages.clone(), DomainId(1), &object, 0..5);
        assert_eq!(block_on(walk(layout)).is_ok(), fine);
    }
    let lost = wire::Object {
        place: Some(wire::object::Place::Pages(wire::Pages {
            manifest: Bytes::from_static(&[9; 16]),
            pages: 1,
            length: 5,
        })),
        ..Default::default()
    };
    let layout = Layout::new(pages, DomainId(1), &lost, 0..5);
    assert_eq!(block_on(walk(layout)), Err(MALFORMED));
}
