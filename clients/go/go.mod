module cairn.example/cairnstore

go 1.19
