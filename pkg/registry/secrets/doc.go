// Package secrets authorizes the delivery of a Secret to the guest of a contract.
//
// A user needs read access to a Secret to attach it to a contract or to change who receives it. A
// direct edit of the public record bypasses this check. The approved recipient is therefore stored
// in spec.secrets[].recipient, so that such an edit cannot redirect the Secret.
package secrets
