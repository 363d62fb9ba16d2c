package framework

import "errors"

// ErrLeaseLost is the cause with which a leader cancels its controllers when it cannot renew its lease.
// Running reconciles then get no time to finish, because another replica is about to take over.
var ErrLeaseLost = errors.New("the leader's lease was lost")
