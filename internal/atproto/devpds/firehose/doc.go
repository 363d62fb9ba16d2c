// Package firehose holds the events of com.atproto.sync.subscribeRepos. Each event is built from a
// [Message], and a [Log] orders the events by sequence number. Package devpds persists the events
// and sends them to subscribers.
package firehose
