module cairnstore

go 1.19
