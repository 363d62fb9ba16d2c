// Package secrets authorizes the delivery of a Secret or of backups to the guest of a contract.
//
// A user needs read access to a Secret in order to attach the Secret to a contract or to change its
// recipient. A direct edit of the public record bypasses this check. The approved recipient is
// therefore stored in spec.secrets[].recipient, which is not part of the record. An edit of the
// record then cannot redirect the Secret.
//
// An entry of spec.backups works in the same way. Its recipient also covers the contract's data, and
// the user must also be allowed to log in to guests. A change to spec.routes requires only that
// permission. So do connections and new SSH keys, whose approvals are stored in spec.approvals.
package secrets
