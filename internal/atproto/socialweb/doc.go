// Package socialweb contains the Go types of the computer.socialweb record lexicons.
// hack/update-lexicons.sh generates them from the lexicons directory.
//
// A typed record drops fields that its lexicon does not define. To modify a record and write it back,
// use a map in the atproto data model instead. Use these types for reading, for writing complete
// records and in tools.
package socialweb
