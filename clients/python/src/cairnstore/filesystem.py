"""A file system for fsspec, with URLs such as `cairn://bucket/key`."""

import errno
import os
import tempfile
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import datetime
from email.utils import parsedate_to_datetime
from functools import partial
from glob import has_magic
from pathlib import Path
from typing import IO, Any

import boto3
from fsspec import AbstractFileSystem
from fsspec.caching import caches
from fsspec.callbacks import DEFAULT_CALLBACK
from fsspec.implementations.local import LocalFileSystem, make_path_posix, trailing_sep
from fsspec.spec import AbstractBufferedFile
from fsspec.utils import other_paths

from . import _files, _options, _ranges, _tree
from ._attributes import ENCRYPTION, Attributes
from ._batch import FileTask, run_all
from ._client import Client
from ._download import Download
from ._errors import CairnError, summary
from ._objects import Object
from ._progress import Counter
from ._store import Json
from ._tree import TreeEntry
from ._upload import Upload, try_create
from ._workers import each
from .cutting import CHUNK_MIN

_ERRNO_OF_STATUS = {403: errno.EACCES, 404: errno.ENOENT}
_ERRNO_OF_CODE = {"BucketAlreadyExists": errno.EEXIST, "BucketNotEmpty": errno.ENOTEMPTY, "KeyExists": errno.EEXIST}


def _errno(error: Exception) -> int:
    if isinstance(error, CairnError):
        return _ERRNO_OF_CODE.get(error.code) or _ERRNO_OF_STATUS.get(error.status or 0, errno.EIO)
    return getattr(error, "errno", None) or errno.EIO


def _os_error(number: int, path: Any) -> OSError:
    return OSError(number, os.strerror(number), path)


@contextmanager
def _as_os_errors(path: Any) -> Iterator[None]:
    try:
        yield
    except CairnError as error:
        raise OSError(_errno(error), str(error), path) from error


def _raise_all(failures: dict[str, Exception]) -> None:
    # A caller that expects missing files must not overlook the other failures.
    if numbers := {_errno(error) for error in failures.values()}:
        raise OSError(numbers.pop() if len(numbers) == 1 else errno.EIO, summary(failures))


def _check_depth(maxdepth: int | None) -> None:
    if maxdepth is not None and maxdepth < 1:
        raise ValueError("maxdepth must be at least 1")


def _is_exclusive(mode: str) -> bool:
    if mode not in ("create", "overwrite"):
        raise NotImplementedError(f"the mode {mode!r} is not supported")
    return mode == "create"


def _texts(paths: Any) -> str | list[str]:
    return os.fspath(paths) if isinstance(paths, str | os.PathLike) else [os.fspath(path) for path in paths]


@dataclass(frozen=True)
class _Pair:
    source: TreeEntry
    target: str


def _pairs(entries: list[TreeEntry], source: Any, target: Any, is_folder: Callable[[str], bool]) -> list[_Pair]:
    """Give each entry its target, by the rules that fsspec has for copies."""
    if isinstance(target, list):
        return [_Pair(*pair) for pair in zip(entries, target, strict=True)]
    if not entries:
        return []
    if isinstance(source, list):
        keeps_name = True
    elif has_magic(source):
        keeps_name = len(entries) == 1
    else:
        keeps_name = not trailing_sep(source) and (trailing_sep(target) or is_folder(target))
    targets = other_paths([entry.path for entry in entries], target, keeps_name, isinstance(source, list))
    return [_Pair(*pair) for pair in zip(entries, targets, strict=True)]


def _transfer(pairs: list[_Pair], step: Callable[[_Pair, Any], None], callback: Any) -> dict[str, Exception]:
    """Run a step for each pair, and return the failures. Of two files with one target, the second one fails."""
    owners = {pair.target: pair.source.name for pair in reversed(pairs) if not pair.source.is_folder}
    callback = callback or DEFAULT_CALLBACK
    lock = threading.Lock()

    def run(pair: _Pair) -> None:
        if not pair.source.is_folder and owners[pair.target] != pair.source.name:
            raise FileExistsError(errno.EEXIST, f"{owners[pair.target]} has the same target", pair.target)
        with callback.branched(pair.source.path, pair.target) as child:
            step(pair, child)
        with lock:
            callback.relative_update(1)

    def tasks(of_folders: bool) -> list[FileTask]:
        own = (pair for pair in pairs if pair.source.is_folder == of_folders)
        return [FileTask(pair.source.name, pair.source.size, partial(run, pair)) for pair in own]

    callback.set_size(len(pairs))
    return run_all(tasks(of_folders=True)) | run_all(tasks(of_folders=False))


def _local_entry(path: str) -> TreeEntry:
    if os.path.isdir(path):
        return TreeEntry(path + "/")
    return TreeEntry(path, os.path.getsize(path) if os.path.isfile(path) else 0)


class CairnFileSystem(AbstractFileSystem):
    """Reads ranges on demand, and uploads only the chunks of a written file that the store lacks.

    Without `key` and `secret`, the credentials are those that boto3 finds. `as_of` shows the buckets as they were.
    """

    protocol = "cairn"

    def __init__(
        self,
        endpoint: str | None = None,
        *,
        key: str | None = None,
        secret: str | None = None,
        token: str | None = None,
        as_of: datetime | str | None = None,
        allow_incomplete: bool = False,
        profile: str | None = None,
        ca_bundle: str | None = None,
        timeout: float = 30,
        max_attempts: int | None = None,
        endpoint_url: str | None = None,
        client_kwargs: Json | None = None,
        s3_additional_kwargs: Json | None = None,
        **options: Any,
    ) -> None:
        super().__init__()
        others = dict(client_kwargs or {})
        endpoint = _options.only("the endpoint", endpoint, endpoint_url, others.pop("endpoint_url", None))
        if isinstance(others.get("verify"), str):
            ca_bundle = _options.only("the certificates", ca_bundle, others.pop("verify"))
        region = others.pop("region_name", None)
        _options.refuse(others | options)
        if bool(key) != bool(secret) or (token and not key):
            raise ValueError("key and secret belong together, and a token needs both")
        if allow_incomplete and not as_of:
            raise ValueError("allow_incomplete needs as_of")
        self._defaults = dict(s3_additional_kwargs or {})
        self._attributes({})
        session = boto3.Session(key, secret, token, region, profile_name=profile)
        client = Client(endpoint, session=session, timeout=timeout, ca_bundle=ca_bundle, max_attempts=max_attempts)
        self.client = client.as_of(as_of, allow_incomplete=allow_incomplete) if as_of else client
        self._store = self.client._store
        self._noticed: set[str] = set()
        self._expects_new_keys = True

    def _object(self, path: str, version_id: str | None = None) -> Object:
        return _tree.object_at(self._store, self._strip_protocol(path), version_id)

    def _attributes(self, options: Json) -> Attributes:
        return _options.attributes(self._defaults, options)

    def _counter(self, callback: Any, size: int) -> Counter:
        callback = callback or DEFAULT_CALLBACK
        callback.set_size(size)
        reported = 0

        def report(total: Any) -> None:
            nonlocal reported
            callback.relative_update(total.bytes - reported)
            reported = total.bytes

        return Counter(report, noticed=self._noticed)

    def ls(self, path: str, detail: bool = True, **options: Any) -> list[Any]:
        _options.refuse(options)
        path = self._strip_protocol(path)
        with _as_os_errors(path):
            entries = [entry.info() for entry in _tree.level(self._store, path + "/") if entry.path != path]
        if not entries and path and (own := self.info(path))["type"] == "file":
            entries = [own]
        return entries if detail else [entry["name"] for entry in entries]

    def _file(self, path: str, version_id: str | None = None) -> TreeEntry | None:
        if "/" not in path:
            return None
        with _as_os_errors(path):
            answer = self._object(path, version_id).read("HEAD", {})
            if answer.status == 404:
                self._object(path, version_id).confirm(answer)
                return None
            # Only the response to a GET names the period of an incomplete history.
            headers = (self._object(path, version_id).head() if answer.status == 410 else answer.success()).headers
        mtime = int(parsedate_to_datetime(headers["last-modified"]).timestamp())
        return TreeEntry(path, int(headers["content-length"]), headers["etag"].strip('"'), mtime)

    def info(self, path: str, version_id: str | None = None, **options: Any) -> Json:
        _options.refuse(options)
        path = self._strip_protocol(path)
        failure = _os_error(errno.ENOENT, path)
        try:
            if file := self._file(path, version_id):
                return file.info() | ({"VersionId": version_id} if version_id else {})
        except PermissionError as error:
            # A user who may read only below a prefix is refused the key that has the name of this folder.
            failure = error
        with _as_os_errors(path):
            if not version_id and (not path or next(self._object(path).below(limit=1), None) or "/" not in path):
                return TreeEntry(path + "/").info()
        raise failure

    def _type(self, path: str, **options: Any) -> str | None:
        try:
            return str(self.info(path, **options)["type"])
        except FileNotFoundError:
            return None

    # The inherited forms of the next five methods take every error for an absent file.

    def exists(self, path: str, **options: Any) -> bool:
        return self._type(path, **options) is not None

    def isdir(self, path: str) -> bool:
        return self._type(path) == "directory"

    def isfile(self, path: str) -> bool:
        return self._type(path) == "file"

    def walk(
        self,
        path: str,
        maxdepth: int | None = None,
        topdown: bool = True,
        on_error: str | Callable[[OSError], object] | None = None,
        detail: bool = False,
        **options: Any,
    ) -> Iterator[tuple[str, Any, Any]]:
        """Walk as `os.walk` does. Without `on_error`, only a folder that does not exist is left out."""
        _check_depth(maxdepth)
        path = self._strip_protocol(path)
        try:
            entries = self.ls(path, **options)
        except OSError as error:
            if callable(on_error):
                on_error(error)
            elif on_error != "omit" and (on_error or not isinstance(error, FileNotFoundError)):
                raise
            return
        prefix = path and path + "/"
        folders, files = (
            {entry["name"][len(prefix) :]: entry for entry in entries if entry["type"] == kind}
            for kind in ("directory", "file")
        )
        names = folders if detail else list(folders)
        own = (path, names, files if detail else list(files))
        if topdown:
            yield own
        if maxdepth != 1:
            for name in names:
                yield from self.walk(prefix + name, maxdepth and maxdepth - 1, topdown, on_error, detail)
        if not topdown:
            yield own

    def find(
        self, path: str, maxdepth: int | None = None, withdirs: bool = False, detail: bool = False, **options: Any
    ) -> Any:
        _options.refuse(options)
        _check_depth(maxdepth)
        path = self._strip_protocol(path)
        entries = list(self._below(path, maxdepth).values())
        if not entries and (file := self._file(path)):
            entries = [file]
        # A file hides a folder of the same name.
        entries.sort(key=lambda entry: (entry.path, not entry.is_folder))
        found = {entry.path: entry.info() for entry in entries if withdirs or not entry.is_folder}
        return found if detail else list(found)

    def _below(self, path: str, maxdepth: int | None) -> dict[str, TreeEntry]:
        with _as_os_errors(path):
            return _tree.below(self._store, path + "/", maxdepth)

    def _expand(self, given: str, recursive: bool, maxdepth: int | None) -> dict[str, TreeEntry]:
        """Return what a path or a pattern stands for, with all that the listings say, so nobody has to ask again."""
        path = self._strip_protocol(given)
        found: dict[str, TreeEntry] = {}
        if has_magic(path):
            for entry in map(TreeEntry.of_info, self.glob(path, maxdepth=maxdepth, detail=True).values()):
                if recursive and entry.is_folder and maxdepth != 1 and (maxdepth or entry.name not in found):
                    found |= self._below(entry.path, maxdepth and maxdepth - 1)
                found.setdefault(entry.name, entry)
            return found
        if recursive and (found := self._below(path, maxdepth)):
            with suppress(PermissionError):
                if not trailing_sep(given) and (file := self._file(path)):
                    found[path] = file
            return found
        with suppress(FileNotFoundError):
            entry = TreeEntry.of_info(self.info(path))
            if entry.is_folder or not trailing_sep(given):
                found[entry.name] = entry
        return found

    def _sources(self, source: Any, target: Any, recursive: bool, maxdepth: int | None) -> list[TreeEntry]:
        """Return what a copy takes. A file without an ETag was only named, and its step finds out whether it exists."""
        _check_depth(maxdepth)
        if isinstance(source, list) and isinstance(target, list):
            return [TreeEntry(self._strip_protocol(path)) for path in source]
        found: dict[str, TreeEntry] = {}
        if isinstance(source, list):
            for path in source:
                name = self._strip_protocol(path)
                own = self._expand(path, recursive, maxdepth) if recursive or has_magic(name) else {}
                found |= own or ({} if has_magic(name) else {name: TreeEntry(name)})
        else:
            found = self._expand(source, recursive, maxdepth)
        if not found:
            raise _os_error(errno.ENOENT, source)
        takes_folders = recursive and maxdepth is None
        # The folder itself stays, because the names below it would otherwise be lost in the targets.
        top = self._strip_protocol(source) + "/" if recursive and isinstance(source, str) else None
        if top in found and not takes_folders:
            found[top] = TreeEntry(top)
        return [entry for name, entry in sorted(found.items()) if takes_folders or not entry.is_folder or name == top]

    def modified(self, path: str) -> datetime:
        return datetime.fromtimestamp(self._file_info(path)["mtime"]).astimezone()

    def _file_info(self, path: str, **options: Any) -> Json:
        info = self.info(path, **options)
        if info["type"] != "file":
            raise _os_error(errno.EISDIR, path)
        return info

    def cat_file(self, path: str, start: int | None = None, end: int | None = None, **options: Any) -> bytes:
        return self._read(self._file_info(path, **options), [slice(start, end)])[0]

    def cat_ranges(
        self, paths: list[str], starts: Any, ends: Any, max_gap: None = None, on_error: str = "return", **options: Any
    ) -> list[Any]:
        """Read the ranges of each object with as few requests as possible."""
        starts, ends = (value if isinstance(value, list | tuple) else [value] * len(paths) for value in (starts, ends))
        if max_gap is not None or not len(paths) == len(starts) == len(ends):
            raise ValueError("each path needs one start and one end, and max_gap is not supported")
        numbers: dict[str, list[int]] = {}
        for number, path in enumerate(paths):
            numbers.setdefault(path, []).append(number)
        results: dict[int, bytes | OSError] = {}
        for path, own in numbers.items():
            try:
                contents = self._read(self._file_info(path, **options), [slice(starts[n], ends[n]) for n in own])
                results.update(zip(own, contents, strict=True))
            except OSError as error:
                if on_error != "return":
                    raise
                results.update(dict.fromkeys(own, error))
        return [results[number] for number in range(len(paths))]

    def _read(self, info: Json, spans: list[slice]) -> list[bytes]:
        with _as_os_errors(info["name"]):
            source = self._object(info["name"], info.get("VersionId"))
            return _ranges.read(source, info["ETag"], [span.indices(info["size"])[:2] for span in spans])

    def get(
        self,
        rpath: Any,
        lpath: Any,
        recursive: bool = False,
        callback: Any = DEFAULT_CALLBACK,
        maxdepth: int | None = None,
        version_id: str | None = None,
        **options: Any,
    ) -> None:
        _options.refuse(options)
        source = _texts(rpath)
        target = _texts(lpath)
        if not version_id:
            entries = self._sources(source, target, recursive, maxdepth)
        elif isinstance(source, str) and not recursive:
            entries = [TreeEntry(self._strip_protocol(source))]
        else:
            raise ValueError("a version belongs to one object")
        if isinstance(target, str):
            target = make_path_posix(target) + ("/" if trailing_sep(target) else "")
        pairs = []
        failures: dict[str, Exception] = {}
        for pair in _pairs(entries, source, target, os.path.isdir):
            try:
                local = pair.target if isinstance(target, list) else _files.contained(target, pair.target)
                pairs.append(_Pair(pair.source, local))
            except CairnError as error:
                failures[pair.source.name] = error
        _raise_all(failures | _transfer(pairs, partial(self._download, version_id=version_id), callback))

    def _download(self, pair: _Pair, callback: Any, version_id: str | None) -> None:
        entry = pair.source
        if entry.etag is None and not entry.is_folder:
            source = self._object(entry.name, version_id)
            counter = Counter(None)
            if source.key and Download(source, Path(pair.target), counter).try_as_small():
                self._counter(callback, counter.total.bytes).add(done=counter.total.bytes)
                return
            entry = TreeEntry.of_info(self.info(entry.name, version_id))
        if entry.is_folder:
            os.makedirs(pair.target, exist_ok=True)
            if entry.size:
                raise CairnError("InvalidArgument", "a key that ends with a slash cannot be a file")
        else:
            counter = self._counter(callback, entry.size)
            Download(self._object(entry.name, version_id), Path(pair.target), counter).run_listed(
                entry.etag, entry.size
            )

    def get_file(
        self,
        rpath: str,
        lpath: Any = None,
        callback: Any = DEFAULT_CALLBACK,
        outfile: IO[bytes] | None = None,
        version_id: str | None = None,
        **options: Any,
    ) -> None:
        _options.refuse(options)
        if outfile is not None or not isinstance(lpath, str | os.PathLike):
            super().get_file(rpath, lpath if outfile is None else outfile, callback=callback, version_id=version_id)
            return
        entry = TreeEntry.of_info(self.info(rpath, version_id))
        with _as_os_errors(rpath):
            if not entry.is_folder and (os.path.isdir(lpath) or trailing_sep(os.fspath(lpath))):
                lpath = _files.inside(Path(lpath), entry.name.rpartition("/")[2])
            self._download(_Pair(entry, os.fspath(lpath)), callback, version_id)

    def _takes_files(self, path: str) -> bool:
        # A user who may only write can still name a key. If the refusal has another cause, the write meets it too.
        with suppress(PermissionError):
            return self.isdir(path)
        return "/" not in self._strip_protocol(path)

    def put(
        self,
        lpath: Any,
        rpath: Any,
        recursive: bool = False,
        callback: Any = DEFAULT_CALLBACK,
        maxdepth: int | None = None,
        **options: Any,
    ) -> None:
        source = _texts(lpath)
        target = _texts(rpath)
        if isinstance(source, list) and isinstance(target, list):
            entries = [_local_entry(path) for path in source]
        else:
            paths = set(LocalFileSystem().expand_path(source, recursive=recursive, maxdepth=maxdepth))
            if isinstance(source, list):
                paths |= {path for path in source if not has_magic(path) and not os.path.exists(make_path_posix(path))}
            takes_folders = recursive and maxdepth is None
            top = make_path_posix(source).rstrip("/") + "/" if recursive and isinstance(source, str) else None
            found = map(_local_entry, sorted(paths))
            entries = [entry for entry in found if takes_folders or not entry.is_folder or entry.name == top]
        entered = {os.path.dirname(entry.path) for entry in entries}

        def step(pair: _Pair, child: Any) -> None:
            if not pair.source.is_folder:
                self.put_file(pair.source.name, pair.target, callback=child, **options)
            # fsspec leaves out the contents of links and of folders that it cannot read.
            elif recursive and not maxdepth and pair.source.path not in entered and os.listdir(pair.source.path):
                raise OSError(errno.ENOTSUP, "this folder was not entered, as fsspec follows no links to folders")

        _raise_all(_transfer(_pairs(entries, source, target, self._takes_files), step, callback))

    def put_file(
        self, lpath: str, rpath: str, mode: str = "overwrite", callback: Any = DEFAULT_CALLBACK, **options: Any
    ) -> None:
        attributes = self._attributes(options)
        if not os.path.isdir(lpath):
            if "/" not in (rpath := self._strip_protocol(rpath)):
                rpath += "/" + os.path.basename(lpath)
            with _as_os_errors(lpath), _files.open_regular(Path(lpath)) as file:
                self._upload(file, rpath, attributes, _is_exclusive(mode), callback)

    def _upload(self, file: IO[bytes], path: str, attributes: Attributes, is_exclusive: bool, callback: Any) -> None:
        if "/" not in path:
            raise _os_error(errno.EISDIR, path)
        with _as_os_errors(path):
            counter = self._counter(callback, os.fstat(file.fileno()).st_size)
            upload = Upload(file, self._object(path), attributes, counter, is_exclusive)
            self._expects_new_keys = upload.is_new_key
            upload.run()

    def _try_create(self, content: bytes, path: str, attributes: Attributes) -> bool:
        # A program that overwrites its files would send each content twice.
        if len(content) > CHUNK_MIN or not self._expects_new_keys or "/" not in path:
            return False
        with _as_os_errors(path):
            return try_create(self._object(path), attributes, content)

    def pipe(self, path: Any, value: bytes | None = None, **options: Any) -> None:
        """Write the files of a dictionary concurrently."""
        if not isinstance(path, dict):
            super().pipe(path, value, **options)
            return
        contents = {self._strip_protocol(name): content for name, content in path.items()}
        each(contents, lambda name: self.pipe_file(name, contents[name], **options))

    def pipe_file(self, path: str, value: bytes, mode: str = "overwrite", **options: Any) -> None:
        with self.open(path, "xb" if _is_exclusive(mode) else "wb", **options) as file:
            file.write(value)

    def _copy_object(self, pair: _Pair, attributes: Attributes, version_id: str | None = None) -> str | None:
        """Return the ETag of the object that was copied, or nothing for a folder that is no object."""
        if pair.source.is_folder and pair.source.etag is None:
            return None
        source = _tree.object_at(self._store, pair.source.name, version_id)
        target = _tree.object_at(self._store, pair.target + ("/" if pair.source.is_folder else ""))
        if not target.key and pair.source.is_folder and not pair.source.size:
            return pair.source.etag
        answer = source.read("HEAD", {})
        if not source.key or (answer.status == 404 and self.isdir(pair.source.name)):
            return None
        if not target.key:
            raise _os_error(errno.EISDIR, pair.target)
        old = answer.success().headers
        headers = attributes.for_same_content(old)
        if ENCRYPTION not in headers:
            headers |= attributes.for_new_content(target.before_write(self._counter(None, 0).notice))
        target.copy_from(source, old["etag"], headers)
        return old["etag"].strip('"')

    def cp_file(self, path1: str, path2: str, version_id: str | None = None, **options: Any) -> None:
        pair = _Pair(TreeEntry(self._strip_protocol(path1)), self._strip_protocol(path2))
        with _as_os_errors(path1):
            self._copy_object(pair, self._attributes(options), version_id)

    def _copy_pairs(self, path1: Any, path2: Any, recursive: bool, maxdepth: int | None) -> list[_Pair]:
        source = _texts(path1)
        target = _texts(path2)
        pairs = _pairs(self._sources(source, target, recursive, maxdepth), source, target, self._takes_files)
        pairs = [_Pair(pair.source, self._strip_protocol(pair.target)) for pair in pairs]
        names = {pair.source.name for pair in pairs}
        for pair in pairs:
            if pair.target in names and pair.target != pair.source.path:
                raise OSError(errno.EINVAL, "this file is both a source and a target", pair.target)
        return pairs

    def copy(
        self,
        path1: Any,
        path2: Any,
        recursive: bool = False,
        maxdepth: int | None = None,
        on_error: str | None = None,
        callback: Any = DEFAULT_CALLBACK,
        **options: Any,
    ) -> None:
        """Copy inside of the store. Missing sources are left out only with `on_error="ignore"`."""
        attributes = self._attributes(options)

        def step(pair: _Pair, _: Any) -> None:
            try:
                self._copy_object(pair, attributes)
            except CairnError as error:
                if on_error != "ignore" or error.status != 404 or error.code == "NoSuchBucket":
                    raise

        _raise_all(_transfer(self._copy_pairs(path1, path2, recursive, maxdepth), step, callback))

    def _rename_object(self, pair: _Pair) -> bool:
        """Rename a file and return true, if its target is another key in its bucket."""
        source = _tree.object_at(self._store, pair.source.name)
        target = _tree.object_at(self._store, pair.target)
        if source.bucket != target.bucket or source.key == source.folder or target.key in ("", source.key):
            return False
        target.rename_from(source, {}, None)
        return True

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, **options: Any) -> None:
        """Rename each file. Where that cannot be done, copy it, and delete it if it has not changed since."""
        attributes = self._attributes(options)
        if self._strip_protocol(_texts(path1)) == self._strip_protocol(_texts(path2)) and not options:
            return
        pairs = self._copy_pairs(path1, path2, recursive, maxdepth)
        if not pairs and not recursive:
            raise IsADirectoryError(errno.EISDIR, "a folder is moved only with recursive=True", path1)
        for pair in pairs:
            if pair.source.is_folder and pair.target.startswith(pair.source.name):
                raise OSError(errno.EINVAL, "a folder cannot be moved into itself", pair.source.path)
        copied: dict[str, str | None] = {}
        # Only a copy can give an object other attributes.
        tries_renames = attributes.is_empty

        def step(pair: _Pair, _: Any) -> None:
            nonlocal tries_renames
            try:
                if tries_renames and self._rename_object(pair):
                    return
            except CairnError as error:
                if error.status not in (404, 405, 501) and error.code != "InvalidStorageClass":
                    raise
                # The copy also tells a missing file from a folder.
                if error.code != "NoSuchKey":
                    tries_renames = False
            etag = self._copy_object(pair, attributes)
            if etag is None and not pair.source.is_folder:
                raise IsADirectoryError(errno.EISDIR, "a folder is moved only with recursive=True, and to one target")
            if etag and pair.target != pair.source.path:
                copied[pair.source.name] = etag

        failures = _transfer(pairs, step, None)
        with _as_os_errors(path1):
            _raise_all(failures | _tree.delete(self._store, copied))

    def rm(self, path: Any, recursive: bool = False, maxdepth: int | None = None) -> None:
        """Delete files, and the objects that mark their folders. A bucket stays."""
        _check_depth(maxdepth)
        paths = _texts(path)
        names: list[str] = []
        is_found = False
        for given in [paths] if isinstance(paths, str) else paths:
            if recursive or has_magic(given):
                found = self._expand(given, recursive, maxdepth)
                names += [name for name, entry in found.items() if entry.etag is not None]
                is_found = is_found or bool(found)
            else:
                names.append(self._exact_name(given))
        if paths and not names and not is_found:
            raise _os_error(errno.ENOENT, path)
        with _as_os_errors(path):
            _raise_all(_tree.delete(self._store, dict.fromkeys(names)))

    def rm_file(self, path: str) -> None:
        with _as_os_errors(path):
            if not self._object(path).key:
                raise _os_error(errno.EISDIR, path)
            answer = self._store.send("DELETE", f"/{self._exact_name(path)}")
            if answer.status != 204:
                raise answer.refusal()

    def _exact_name(self, path: str) -> str:
        """With a slash at its end, a path names the marker of a folder, and not the file with the same name."""
        return str(self._strip_protocol(path)) + ("/" if trailing_sep(os.fspath(path)) else "")

    def mkdir(self, path: str, create_parents: bool = True, **options: Any) -> None:
        """Create a bucket. A folder in it exists as soon as it has a file."""
        _options.refuse(options)
        is_bucket = "/" not in self._strip_protocol(path)
        self._ensure_bucket(path, may_create=create_parents or is_bucket, exist_ok=not is_bucket)

    def makedirs(self, path: str, exist_ok: bool = False) -> None:
        if name := self._strip_protocol(path):
            self._ensure_bucket(name, may_create=True, exist_ok=exist_ok or "/" in name)

    def _ensure_bucket(self, path: str, may_create: bool, exist_ok: bool) -> None:
        with _as_os_errors(path):
            bucket = f"/{self._object(path).bucket}"
            answer = self._store.send("HEAD", bucket)
            if answer.status == 404 and may_create:
                self._store.send("PUT", bucket).success()
            # A user can write to a folder without being allowed to list its bucket.
            elif answer.status != 403 or not exist_ok:
                answer.success()
                if not exist_ok:
                    raise _os_error(errno.EEXIST, path)

    def rmdir(self, path: str) -> None:
        """Delete an empty bucket, or the object that marks an empty folder."""
        with _as_os_errors(path):
            folder = self._object(path)
            if any(found["key"] != folder.folder for found in folder.below(limit=2)):
                raise _os_error(errno.ENOTEMPTY, path)
            self._store.send("DELETE", f"/{folder.bucket}/{folder.folder}").success()

    def _open(
        self,
        path: str,
        mode: str = "rb",
        block_size: int | None = None,
        autocommit: bool = True,
        cache_options: Json | None = None,
        cache_type: str | None = None,
        size: int | None = None,
        **options: Any,
    ) -> "CairnFile":
        if mode == "rb":
            info = self._file_info(path, **options)
            if size not in (None, info["size"]):
                raise ValueError(f"{path} has {info['size']} bytes, and not {size}")
            return _reader(self, info, block_size, cache_type or "readahead", cache_options)
        if mode not in ("wb", "xb"):
            raise NotImplementedError(f"the mode {mode!r} is not supported")
        attributes = self._attributes(options)
        # The store decides at the end, also for a user who may not read.
        with suppress(PermissionError):
            if mode == "xb" and self._file(path):
                raise _os_error(errno.EEXIST, path)
        file = CairnFile(self, path, "wb", block_size, autocommit)
        file._try_create = lambda content: self._try_create(content, path, attributes)
        file._store_content = lambda spool: self._upload(spool, path, attributes, mode == "xb", None)
        return file


def _reader(
    fs: CairnFileSystem, info: Json, block_size: int | None, cache_type: str, cache_options: Json | None, at: int = 0
) -> "CairnFile":
    file = CairnFile(fs, info["name"], "rb", block_size, True, "none", size=info["size"])
    file.details = info
    # Some caches read at once, which needs the details.
    file.cache = caches[cache_type](file.blocksize, file._fetch_range, file.size, **(cache_options or {}))
    file.seek(at)
    return file


class CairnFile(AbstractBufferedFile):
    """A reader sees one version or gets an error. A writer fills a temporary file, which is uploaded at the end."""

    _store_content: Callable[[IO[bytes]], None]
    _try_create: Callable[[bytes], bool]
    _spool: IO[bytes] | None = None

    def __reduce__(self) -> tuple[Any, ...]:
        if self.mode != "rb":
            raise TypeError("a file that is being written cannot be pickled")
        return _reader, (self.fs, self.details, self.blocksize, "readahead", None, self.loc)

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        # Half a file must not replace a whole one.
        if kind is not None and self.writable():
            self.discard()
        self.close()

    def _fetch_range(self, start: int, end: int) -> bytes:
        return bytes(self.fs._read(self.details, [slice(start, end)])[0])

    def _upload_chunk(self, final: bool = False) -> bool:
        if final and self.autocommit and not self._spool and self._try_create(self.buffer.getvalue()):
            return True
        self._spool = self._spool or tempfile.TemporaryFile()  # noqa: SIM115
        self._spool.write(self.buffer.getvalue())
        if final and self.autocommit:
            self.commit()
        return True

    def commit(self) -> None:
        # A transaction can end while its file is still open.
        if not self.closed and not self.forced:
            self.close()
        if self._spool and not self._spool.closed:
            with self._spool:
                self._spool.flush()
                self._store_content(self._spool)

    def discard(self) -> None:
        self.closed: bool = True
        if self._spool:
            self._spool.close()
