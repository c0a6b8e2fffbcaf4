//! A disk whose operations go through [`call`], so that they cannot block a start.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_world::real::RealDisk;
use cairn_world::{Access, AlignedBuf, Capabilities, Disk, DiskFile, DiskLock, OpenMode, Space};

use super::watch::{call, watched_dir};

/// Opens a folder as a disk. Outside a start, this is a plain [`RealDisk`].
pub fn open_disk(folder: &Path) -> io::Result<Arc<dyn Disk>> {
    let inner: Arc<dyn Disk> = Arc::new(call(folder, |folder| RealDisk::open(folder))?);
    if watched_dir(folder).is_none() {
        return Ok(inner);
    }
    let folder = folder.into();
    Ok(Arc::new(Watched { inner, folder }))
}

#[derive(Debug)]
struct Watched<Inner: ?Sized> {
    inner: Arc<Inner>,
    folder: Arc<Path>,
}

impl<Inner: ?Sized + Send + Sync + 'static> Watched<Inner> {
    fn call<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Inner) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let inner = Arc::clone(&self.inner);
        call(&self.folder, move |_| work(&inner))
    }

    fn call_with<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&Inner, &str) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let name = name.to_owned();
        self.call(move |inner| work(inner, &name))
    }
}

impl Disk for Watched<dyn Disk> {
    fn open(&self, name: &str, mode: OpenMode, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        let inner = self.call_with(name, move |disk, name| disk.open(name, mode, access))?;
        let folder = Arc::clone(&self.folder);
        Ok(Arc::new(Watched { inner, folder }))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        self.call_with(dir, Disk::list)
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        self.call_with(dir, Disk::create_dir)
    }

    fn overwrite_in_place(&self, dir: &str) -> io::Result<()> {
        self.call_with(dir, Disk::overwrite_in_place)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.call_with(name, Disk::remove)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let to = to.to_owned();
        self.call_with(from, move |disk, from| disk.rename(from, &to))
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        self.call_with(dir, Disk::sync_dir)
    }

    fn space(&self) -> io::Result<Space> {
        self.call(Disk::space)
    }

    fn capabilities(&self) -> Capabilities {
        self.inner.capabilities()
    }

    fn lock(&self, name: &str) -> io::Result<Box<dyn DiskLock>> {
        self.call_with(name, Disk::lock)
    }

    fn path(&self, name: &str) -> Option<PathBuf> {
        self.inner.path(name)
    }
}

impl Watched<dyn DiskFile> {
    /// An abandoned thread cannot borrow the caller's buffer, so a watched read needs a copy.
    fn read(
        &self,
        buf: &mut [u8],
        read: impl FnOnce(&dyn DiskFile, &mut [u8]) -> io::Result<usize> + Send + 'static,
    ) -> io::Result<usize> {
        if watched_dir(&self.folder).is_none() {
            return read(self.inner.as_ref(), buf);
        }
        let (len, mut copy) = (buf.len(), AlignedBuf::zeroed(buf.len()));
        let (count, copy) = self.call(move |file| {
            let count = read(file, copy.as_mut_slice().split_at_mut(len).0)?;
            Ok((count, copy))
        })?;
        let filled = buf.split_at_mut(count).0;
        filled.copy_from_slice(copy.as_slice().split_at(count).0);
        Ok(count)
    }
}

impl DiskFile for Watched<dyn DiskFile> {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.read(buf, move |file, buf| file.read_at(buf, offset))
    }

    fn read_cached(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.read(buf, move |file, buf| file.read_cached(buf, offset))
    }

    fn read_now(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.inner.read_now(buf, offset)
    }

    fn read_ahead(&self, bytes: Range<u64>) {
        self.inner.read_ahead(bytes);
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        if watched_dir(&self.folder).is_none() {
            return self.inner.write_at(bytes, offset);
        }
        let (len, mut copy) = (bytes.len(), AlignedBuf::zeroed(bytes.len()));
        let filled = copy.as_mut_slice().split_at_mut(len).0;
        filled.copy_from_slice(bytes);
        self.call(move |file| file.write_at(copy.as_slice().split_at(len).0, offset))
    }

    fn sync(&self) -> io::Result<()> {
        self.call(DiskFile::sync)
    }

    fn sync_early(&self) -> io::Result<()> {
        self.call(DiskFile::sync_early)
    }

    fn forget_cached(&self) -> io::Result<()> {
        self.call(DiskFile::forget_cached)
    }

    fn len(&self) -> io::Result<u64> {
        self.call(DiskFile::len)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.call(move |file| file.set_len(len))
    }

    fn allocate(&self, offset: u64, len: u64) -> io::Result<()> {
        self.call(move |file| file.allocate(offset, len))
    }

    fn punch(&self, offset: u64, len: u64) -> io::Result<()> {
        self.call(move |file| file.punch(offset, len))
    }
}
