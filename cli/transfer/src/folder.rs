//! Copies everything in a folder, or below a prefix.

mod deletion;
mod history;
mod obstacles;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use self::obstacles::Obstacles;
use crate::equal_files::{EqualFile, EqualFiles};
use crate::files::{self, OpenFile, about};
use crate::head::data_check;
use crate::plain::{OldObject, PART_LEN};
use crate::store::NO_HEADERS;
use crate::upload::SMALL_LEN_MAX;
use crate::walk::{LinkRule, LocalTree};
use crate::workers::{self, REQUESTS_MAX, WORKERS};
use crate::{
    HeaderList, ListedObject, NameFilter, ObjectName, Result, TransferError, TransferRun,
    comparison, download, upload,
};

/// A page of a listing takes about as long as asking for this many single objects.
const FILES_PER_PAGE: usize = 20;

/// How a folder is copied.
#[derive(Default)]
pub struct FolderOptions {
    /// The names that take part, on both sides.
    pub filter: NameFilter,
    /// Whether to delete what the source lacks.
    pub deletes: bool,
    /// A run that would delete more than this fails before it changes anything.
    pub deletions_max: Option<u64>,
    /// Whether an upload leaves out symbolic links.
    pub skips_links: bool,
    /// Where runs remember equal files. Without it, each run reads all files.
    pub cache: Option<PathBuf>,
    /// Where uploads remember the mount points in their source. Without it, a missing disk looks like an emptied folder.
    pub mount_cache: Option<PathBuf>,
}

struct FolderCopy<'a> {
    run: &'a TransferRun<'a>,
    options: &'a FolderOptions,
    root: &'a Path,
    prefix: ObjectName,
    /// The listed objects by their relative names, also the excluded ones.
    objects: BTreeMap<String, ListedObject>,
    /// Whether some of them may be unreadable, so that an equal ETag is no reason to skip an upload.
    has_doubts: bool,
    equal: EqualFiles,
}

impl TransferRun<'_> {
    /// Uploads a folder. Files that fail are reported and [counted](Self::failures).
    ///
    /// # Errors
    /// The folder, the bucket or the store cannot be used at all.
    pub fn upload_folder(
        &self,
        from: &Path,
        to: &ObjectName,
        options: &FolderOptions,
    ) -> Result<()> {
        let links = if options.skips_links {
            LinkRule::Skip
        } else {
            LinkRule::Follow
        };
        let tree = LocalTree::read(self, from, &options.filter, links)?;
        let mut copy = FolderCopy::new(self, options, from, to);
        // A few files must not cost the listing of a huge bucket.
        let pages_max = if options.deletes {
            usize::MAX
        } else {
            2 + tree.sizes.len() / FILES_PER_PAGE
        };
        let is_complete = match copy.list(pages_max, &data_check()) {
            Err(error) if error.is_denied() && !options.deletes => false,
            listed => listed.map_err(|error| TransferError::new(to, error))?,
        };
        let surplus = copy.surplus_objects(&tree);
        copy.check_deletions(surplus.len())?;
        copy.check_local_source(&tree, &surplus)?;
        copy.each(&tree.sizes, |name| {
            let path = from.join(name);
            let listed = copy.objects.get(name);
            if let Some(listed) = listed
                && self.wanted.are_shown_by(&listed.storage_class)
                && !copy.is_unreadable(name)?
                && let Some(equal) = copy.equal_by_listing(&path, listed)?
            {
                return Ok(Some(equal));
            }
            copy.equal.flush(&path);
            upload::file(
                self,
                &path,
                &copy.prefix.joined(name),
                self.base.as_ref().map(|base| base.as_folder().joined(name)),
                is_complete && listed.is_none(),
            )
        })?;
        if let Err(error) = self.quota_forecast.check() {
            self.progress.fail(&error);
        }
        if copy.may_delete() {
            self.delete_all(&surplus)?;
        }
        Ok(())
    }

    /// Downloads the objects below a prefix. Those that fail are reported and [counted](Self::failures).
    ///
    /// # Errors
    /// The folder, the bucket or the store cannot be used at all.
    pub fn download_folder(
        &self,
        from: &ObjectName,
        to: &Path,
        options: &FolderOptions,
    ) -> Result<()> {
        let mut copy = FolderCopy::new(self, options, to, from);
        copy.list(usize::MAX, NO_HEADERS)
            .map_err(|error| TransferError::new(from, error))?;
        let surplus = copy.surplus_files()?;
        copy.check_source(surplus.len())?;
        let surplus = copy.without_last_copies(surplus)?;
        copy.check_deletions(surplus.len())?;
        let (in_the_way, surplus): (Vec<_>, Vec<_>) = surplus
            .into_iter()
            .partition(|name| copy.is_in_the_way(name));
        let sizes = copy.files_to_download();
        let obstacles = Obstacles::new(&copy, in_the_way, sizes.keys())?;
        copy.create_folders(|name| !obstacles.block(name));
        copy.each(&sizes, |name| {
            let path = files::inside(to, name)?;
            if obstacles.block(name) {
                return obstacles.stage(name).map(|()| None);
            }
            let listed = copy.objects.get(name);
            if let Some(listed) = listed
                && let Some(equal) = copy.equal_by_listing(&path, listed)?
            {
                return Ok(Some(equal));
            }
            download::file(
                self,
                &copy.prefix.joined(name),
                &path,
                listed.map(|listed| listed.size),
            )
        })?;
        if copy.may_delete() {
            obstacles.replace();
            copy.delete_files(surplus);
        }
        Ok(())
    }
}

impl<'a> FolderCopy<'a> {
    fn new(
        run: &'a TransferRun<'a>,
        options: &'a FolderOptions,
        root: &'a Path,
        prefix: &ObjectName,
    ) -> Self {
        let prefix = prefix.as_folder();
        Self {
            run,
            options,
            root,
            objects: BTreeMap::new(),
            has_doubts: false,
            equal: EqualFiles::load(options.cache.as_deref(), root, &prefix),
            prefix,
        }
    }

    /// Lists the objects, and returns whether these are all. If a later page fails, the run goes on with a failure.
    /// `first` are the headers for the first page.
    fn list(&mut self, pages_max: usize, first: &HeaderList) -> Result<bool> {
        let mut token = None;
        for _ in 0..pages_max {
            let headers = if token.is_none() { first } else { NO_HEADERS };
            let store = self.run.store;
            let page = match store.page_with(headers, &self.prefix, true, token.as_deref()) {
                Ok(page) => page,
                Err(error) if token.is_none() => return Err(error),
                Err(error) => {
                    let what = format!("the listing of {} is incomplete", self.prefix);
                    self.run.progress.fail(&TransferError::new(what, error));
                    break;
                }
            };
            self.has_doubts |= page.has_doubts;
            for object in page.objects {
                let name = object.key.strip_prefix(&self.prefix.key);
                let name = name.ok_or_else(|| {
                    TransferError::new("the listing", "it has a key without the prefix")
                })?;
                self.objects.insert(name.to_owned(), object);
            }
            token = page.next;
            if token.is_none() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether an included object needs a folder with this name.
    fn has_folder(&self, name: &str) -> bool {
        let prefix = format!("{name}/");
        let later = self.objects.range(prefix.clone()..).map(|(name, _)| name);
        later
            .take_while(|name| name.starts_with(&prefix))
            .any(|name| self.options.filter.includes(name))
    }

    /// Returns the included objects that become files, as opposed to those that mark folders.
    fn included_files(&self) -> impl Iterator<Item = (&String, &ListedObject)> {
        let objects = self.objects.iter();
        objects.filter(|(name, object)| {
            !marks_folder(name, object) && self.options.filter.includes(name)
        })
    }

    /// Returns the sizes of the objects that can become files.
    fn files_to_download(&self) -> BTreeMap<String, u64> {
        let mut sizes = BTreeMap::new();
        for (name, object) in self.included_files() {
            if self.has_folder(name) {
                let why = "it cannot be a file, because other keys need a folder with its name";
                self.run
                    .progress
                    .fail(&TransferError::new(self.prefix.joined(name), why));
            } else {
                sizes.insert(name.clone(), object.size);
            }
        }
        sizes
    }

    /// Creates the folders that the selected empty objects stand for.
    fn create_folders(&self, is_selected: impl Fn(&str) -> bool) {
        for (name, object) in &self.objects {
            if let Some(folder) = name.strip_suffix('/')
                && object.size == 0
                && self.options.filter.includes(name)
                && is_selected(name)
            {
                let created = files::inside(self.root, folder).and_then(|path| {
                    if self.run.is_dry {
                        Ok(())
                    } else {
                        std::fs::create_dir_all(&path).map_err(about(&path))
                    }
                });
                created.unwrap_or_else(|error| self.run.progress.fail(&error));
            }
        }
    }

    /// Asks whether an object cannot be read, if the listing gives a reason to.
    fn is_unreadable(&self, name: &str) -> Result<bool> {
        if !self.has_doubts {
            return Ok(false);
        }
        let old = self.run.old_object(&self.prefix.joined(name))?;
        Ok(matches!(old, OldObject::Found(head) if head.is_unreadable()))
    }

    /// Finds out without a request that a file has the content of an object.
    fn equal_by_listing(&self, path: &Path, listed: &ListedObject) -> Result<Option<EqualFile>> {
        // The transfer opens the file again, and reports why it cannot.
        let Some(file) = OpenFile::new(path)
            .ok()
            .filter(|file| file.size() == listed.size)
        else {
            return Ok(None);
        };
        let fact = EqualFile::new(&file.opened, &listed.etag);
        if !self.equal.contains(&fact) {
            self.equal.flush(path);
            if !comparison::has_etag(&file, &listed.etag)? {
                return Ok(None);
            }
        }
        self.run.progress.add(listed.size, 0);
        Ok(Some(fact))
    }

    /// Runs a step for each name. A failure does not stop the others.
    fn each(
        &self,
        sizes: &BTreeMap<String, u64>,
        step: impl Fn(&str) -> Result<Option<EqualFile>> + Sync,
    ) -> Result<()> {
        let progress = &self.run.progress;
        progress.expect(sizes.values().sum());
        let copy = |name: &String| {
            self.run.check_store(&self.prefix)?;
            match step(name) {
                Ok(equal) => {
                    progress.add_file();
                    if let Some(equal) = equal {
                        self.equal.insert(&equal, &self.root.join(name));
                    }
                }
                Err(error) => progress.fail(&TransferError::new(self.prefix.joined(name), error)),
            }
            Ok(())
        };
        // A large file keeps several connections busy by itself.
        let threads_for = |size: u64| {
            if size <= SMALL_LEN_MAX {
                REQUESTS_MAX
            } else if size <= PART_LEN {
                WORKERS
            } else {
                1
            }
        };
        // Files that replace longer objects come first, because the other files may need that part of a quota.
        let (shrinking, others): (Vec<_>, Vec<_>) = sizes.iter().partition(|(name, size)| {
            let listed = self.objects.get(*name);
            listed.is_some_and(|listed| listed.size > **size)
        });
        for files in [shrinking, others] {
            for threads in [REQUESTS_MAX, WORKERS, 1] {
                let group = files
                    .iter()
                    .filter(|(_, size)| threads_for(**size) == threads);
                workers::map_on(threads, group.map(|(name, _)| *name), copy)?;
            }
        }
        if !self.run.is_dry
            && let Err(error) = self.equal.save()
        {
            let text = format!(
                "the next run reads all files again, because the cache cannot be written: {error}"
            );
            self.run.store.output.note(&text);
        }
        Ok(())
    }
}

/// Whether an object stands for a folder. The empty name is that of the folder that is copied.
fn marks_folder(name: &str, object: &ListedObject) -> bool {
    object.size == 0 && (name.is_empty() || name.ends_with('/'))
}
