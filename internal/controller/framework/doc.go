// Package framework contains the code that all controllers share. It provides clients and informer
// options that support workspaces, a work queue that is fair to workspaces, and the [Runner] that
// starts and stops a controller.
//
// Every controller reconciles an object in three steps. It observes the current state and collects it
// in a struct named Observed. A function named Decide, which does no I/O, turns that state into a
// Decision. The controller then applies the Decision, and requeues the object at its RequeueAt.
package framework
