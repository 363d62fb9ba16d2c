// Package framework contains the code that all controllers share. It provides clients and
// [Informers] that support workspaces, a work queue that is fair to workspaces, and the [Runner] that
// starts and stops a controller.
//
// The deployment, requester, bidder and hosting controllers reconcile a guest in three steps. They observe
// the current state and collect it in a struct named Observed. A function named Decide, which does no I/O,
// turns that state into a Decision. They then apply the Decision, and requeue the object at its RequeueAt.
//
// The controllers do not use controller-runtime, because they would replace most of its defaults. Their informers watch
// all workspaces through one endpoint and avoid streaming lists, their clients do not retry, and a leader that loses
// its lease does not exit.
package framework
