// Package socialweb contains the Go types of the computer.socialweb record lexicons. The script
// hack/update-lexicons.sh generates them from the lexicons directory.
//
// Use these types to read records, to write complete records, and in tools. Do not use them to
// modify an existing record, because they drop the fields that the lexicon does not define. For
// that purpose, use a map in the atproto data model.
package socialweb
