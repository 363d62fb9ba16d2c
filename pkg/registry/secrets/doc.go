// Package secrets authorizes the delivery of a Secret to the guest of a contract.
//
// A user needs read access to a Secret to attach it to a contract or to change who receives it. The
// approved recipient is stored in spec.secrets[].recipient, so that an edit of the public record,
// which bypasses authorization, cannot redirect the Secret.
package secrets
