package client

import guestclient "socialweb.computer/infra-apiserver/internal/guest/client"

// ErrGuestUnreachable means that a guest has not answered.
var ErrGuestUnreachable = guestclient.ErrUnreachable
