// Package record converts Infra and EphemeralInfra objects to and from atproto records. The kinds
// differ in only a few fields and share most of their code.
//
// Private fields, such as labels, secrets, conditions and the record binding, are never written to
// a record. Record fields that the lexicon does not define are stored separately, in a value called
// the remainder, so that writes preserve them.
package record
