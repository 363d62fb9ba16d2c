// Package firehose holds the events of com.atproto.sync.subscribeRepos. A [Log] orders them by
// sequence number, and each is built from a [Message]. Package devpds persists the events and sends
// them to subscribers.
package firehose
