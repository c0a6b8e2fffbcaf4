"""Guesses the type of a content from its name. The table is built in, so that all machines agree with `cairn cp`."""

_TABLE = """
7z=application/x-7z-compressed aac=audio/aac avi=video/x-msvideo avif=image/avif bmp=image/bmp
bz2=application/x-bzip2 css=text/css csv=text/csv doc=application/msword
docx=application/vnd.openxmlformats-officedocument.wordprocessingml.document eml=message/rfc822
epub=application/epub+zip flac=audio/flac gif=image/gif gz=application/gzip heic=image/heic htm=text/html
html=text/html ico=image/vnd.microsoft.icon ics=text/calendar jar=application/java-archive jpeg=image/jpeg
jpg=image/jpeg js=text/javascript json=application/json log=text/plain m3u8=application/vnd.apple.mpegurl
m4a=audio/mp4 md=text/markdown mjs=text/javascript mkv=video/x-matroska mov=video/quicktime mp3=audio/mpeg
mp4=video/mp4 mpeg=video/mpeg mpg=video/mpeg ods=application/vnd.oasis.opendocument.spreadsheet
odt=application/vnd.oasis.opendocument.text ogg=audio/ogg opus=audio/ogg otf=font/otf
parquet=application/vnd.apache.parquet pdf=application/pdf png=image/png
pptx=application/vnd.openxmlformats-officedocument.presentationml.presentation py=text/x-python
rss=application/rss+xml rtf=application/rtf svg=image/svg+xml tar=application/x-tar tgz=application/gzip
tif=image/tiff tiff=image/tiff toml=application/toml tsv=text/tab-separated-values ttf=font/ttf txt=text/plain
vtt=text/vtt wasm=application/wasm wav=audio/wav webm=video/webm webmanifest=application/manifest+json
webp=image/webp woff=font/woff woff2=font/woff2 xhtml=application/xhtml+xml xls=application/vnd.ms-excel
xlsx=application/vnd.openxmlformats-officedocument.spreadsheetml.sheet xml=application/xml xz=application/x-xz
yaml=application/yaml yml=application/yaml zip=application/zip zst=application/zstd
"""
_BY_EXTENSION = dict(pair.split("=") for pair in _TABLE.split())


def guess(name: str) -> str | None:
    _, dot, extension = name.rpartition(".")
    return _BY_EXTENSION.get(extension.lower()) if dot else None
