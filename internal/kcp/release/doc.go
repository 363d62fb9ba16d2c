// Package release cleans up after a workspace that is gone: it releases the workspace's contracts
// and deletes its objects. This whole process is called a release. It uses only the API at
// /clusters/<workspace> and affects no other workspace.
//
// Records belong to their accounts, so a release detaches them and leaves their declarations
// unchanged. If the workspace returns, the records are not imported or run until a user binds them
// again.
//
// A release has these steps:
//
//  1. Stop importing records automatically.
//  2. Delete the collections, but keep their objects.
//  3. Set Infras and EphemeralInfras to retain their records, and delete the objects. The
//     controller releases their contracts first, and the server publishes the result in the
//     records.
//  4. Delete the ComputeContracts that have no owner. With AbandonGuests, end those whose
//     account cannot be written.
//  5. Apply the OrphanPolicy, and delete the deployments that were kept only to report unmanaged
//     guests.
//  6. Delete the AtprotoRepos.
//
// The next step is derived from the remaining objects, so an interrupted release resumes when it is
// run again.
package release
