//! Reads the rows of one moment from a voter.
//!
//! The voter closes its view if nobody reads it for two minutes, and a slow target can take longer for one file. So a task
//! of its own reads ahead, and keeps the view open while the backup waits.

use std::time::Duration;

use bytes::Bytes;
use cairn_archive::Row;
use cairn_backup_jobs::BackupError;
use cairn_objects::S3Error;
use cairn_service::Service;
use cairn_service::backup::Backup;
use cairn_snapshot::RowDecoder;
use cairn_world::Clock;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// The pieces of at most 1 MiB that are read ahead.
const PIECES_AHEAD: usize = 4;
const KEEP_OPEN_EVERY: Duration = Duration::from_secs(30);

/// The rows of the store in key order.
pub(crate) struct Rows {
    pieces: mpsc::Receiver<Bytes>,
    reading: JoinSet<Result<(), S3Error>>,
    decoder: RowDecoder,
}

impl Rows {
    /// Begins with everything that was acknowledged before the call.
    pub(crate) async fn begin(service: &Service) -> Result<Self, BackupError> {
        let snapshot = service.begin_backup().await?;
        let (sender, pieces) = mpsc::channel(PIECES_AHEAD);
        let clock = service.clock.clone();
        let mut reading = JoinSet::new();
        reading.spawn(async move { read(snapshot, &sender, clock.as_ref()).await });
        Ok(Self {
            pieces,
            reading,
            decoder: RowDecoder::default(),
        })
    }

    /// Returns the next rows, or `None` after the last row has been verified.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<Row>>, BackupError> {
        let damaged =
            |why| BackupError::Passing(format!("the copy of the metadata is damaged: {why}"));
        loop {
            if let Some(rows) = self.decoder.next_rows().map_err(damaged)? {
                return Ok(Some(rows));
            }
            if self.decoder.is_complete() {
                return Ok(None);
            }
            let Some(piece) = self.pieces.recv().await else {
                return Err(match self.reading.join_next().await {
                    Some(Ok(Err(error))) => error.into(),
                    _ => damaged("it ends too early"),
                });
            };
            self.decoder.push(&piece);
        }
    }
}

async fn read(
    mut snapshot: Backup,
    pieces: &mpsc::Sender<Bytes>,
    clock: &dyn Clock,
) -> Result<(), S3Error> {
    loop {
        let place = tokio::select! {
            place = pieces.reserve() => place,
            () = clock.sleep(KEEP_OPEN_EVERY) => {
                snapshot.keep_open().await?;
                continue;
            }
        };
        let (Ok(place), Some(piece)) = (place, snapshot.next().await?) else {
            return Ok(());
        };
        place.send(piece);
    }
}
