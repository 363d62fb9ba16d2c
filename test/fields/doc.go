// Package fields follows every field of a contract from the API to the record and to the ComputeContract,
// so that a forgotten step fails a test. See docs/change-the-project.md.
package fields
