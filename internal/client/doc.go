// Package client finds, reads and waits for deployments and their guests. Each of a user's tasks has its own package. Except
// in rescue, their functions take a [Client]:
//
//   - provision creates, requests, starts, stops and deletes guests.
//   - guestaccess logs in to guests, and reads their logs.
//   - guestdata backs up, restores, moves and resizes guests.
//   - projects deploys Compose projects, with the help of checkout, rollout and filecopy.
//   - routing edits names, links and TCP ports.
//   - secrets writes Secrets, and approves who receives them.
//   - diagnosis finds what needs attention.
//   - undelete, adoption and rescue bring back a deleted guest, an orphan and a lost installation.
//   - offerings finds hosts, and hostadmin controls the installation's own.
//
// The tasks share the ways to edit a contract and to follow its guests, which are also in this package. Package remote
// reaches a server over SSH.
//
// These packages call the API server, and read some public records directly from a PDS. They do not
// parse flags or use a terminal. That is the job of their callers, such as the kubectl plugin. Their
// errors include a remedy, which is usually a `kubectl infra` command.
//
// A separate cluster can serve the ComputeContracts. A function that needs both clusters therefore
// takes a second [Client], which is usually the same as the first.
package client
