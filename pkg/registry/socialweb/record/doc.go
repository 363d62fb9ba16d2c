// Package record converts Infra and EphemeralInfra objects to and from atproto records. The kinds
// differ in only a few fields and share most of their code.
//
// Private fields, such as labels, secrets, conditions and the record binding, are never written to
// a record. A record can contain fields that the lexicon does not define. Those fields are stored
// in a separate value, called the remainder, so that they are preserved when the record is written
// again.
//
// A record without the field "contracts" is an empty deployment. The project that operates the lexicons' namespace does
// not require that field, and the server reads that project's records.
package record
