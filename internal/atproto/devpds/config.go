package devpds

import (
	"time"

	"k8s.io/utils/clock"
)

// Config configures a Server. For a test, it is enough to set Memory. The server then has the
// account "alice.test", listens on a free loopback port, and has no rate limits.
type Config struct {
	// Dir is the data directory, which is created if necessary. It contains pds.db and one password
	// file per account, all with mode 0600. It is required unless Memory is set.
	Dir string
	// Memory keeps everything in memory and nothing on disk.
	Memory bool
	// ListenAddr is the TCP address to listen on. If it is empty, the server listens on loopback,
	// and reuses its previous port if that port is free. If it is "-", the server does not listen.
	// The caller must then use Handler and set PublicURL.
	ListenAddr string
	// PublicURL is the server's URL for clients and in DID documents. It defaults to
	// http://localhost:PORT, with the listener's port.
	PublicURL string
	// Accounts lists the accounts that the server creates if they do not exist. The default is one
	// account, "alice.test".
	Accounts []AccountConfig
	// AdminPassword protects the com.atproto.admin methods. If it is empty, a random password is
	// generated. See Server.AdminPassword.
	AdminPassword string
	// Limits configures rate limits, which are disabled by default.
	Limits Limits
	// MaxBuffer limits how many events a live subscriber can fall behind. Beyond that limit, the
	// subscriber gets ConsumerTooSlow. MaxBuffer defaults to 500, as in the reference PDS.
	MaxBuffer int
	// Backfill is how long events can be replayed. An older cursor gets OutdatedCursor. It defaults
	// to 24 hours.
	Backfill time.Duration
	// AccessTTL and RefreshTTL are the lifetimes of tokens. They default to 2 hours and 90 days.
	AccessTTL, RefreshTTL time.Duration
	// Clock is used for token expiry, rate limits, revs and the age of events. It defaults to the
	// real clock.
	Clock clock.PassiveClock
}

// AccountConfig is an account that must exist.
type AccountConfig struct {
	// Handle is the account's handle, such as "alice.test".
	Handle string
	// Password replaces the account's current password. If it is empty, the saved password is kept,
	// or a random one is generated.
	Password string
}

// Account describes an account that is listed in Config.
type Account struct {
	// Handle, DID and Password are the account's login details.
	Handle, DID, Password string
	// PasswordFile is the file that contains the password. It is empty if Config.Memory is set.
	PasswordFile string
}

// Limits configures rate limits like those of the reference PDS. Each limit uses a fixed window
// that starts with its first request. A field that is zero defaults to the reference PDS's value.
type Limits struct {
	// Enabled enables the rate limits.
	Enabled bool
	// WriteHour and WriteDay limit the write points per account, and default to 5,000 and 35,000.
	// It costs 3 points to create a record, 2 to update it and 1 to delete it. The points are
	// charged even if the write's swap condition fails.
	WriteHour, WriteDay int
	// PerIP limits the number of requests from one client address in 5 minutes. Calls of getRepo
	// are not counted. PerIP defaults to 3,000.
	PerIP int
	// GetRepo limits getRepo requests per client address in 5 minutes. It defaults to 6,000.
	GetRepo int
	// LoginDay limits the createSession calls in a day, and LoginFive limits them in 5 minutes.
	// Both limits apply to each pair of login identifier and client address. They default to 300
	// and 30.
	LoginDay, LoginFive int
	// Signup limits createAccount calls per client address in 5 minutes. It defaults to 100.
	Signup int
}

// or returns v, or d if v is the zero value.
func or[T comparable](v, d T) T {
	var zero T
	if v == zero {
		return d
	}
	return v
}

// withDefaults fills the zero fields.
func (c Config) withDefaults() Config {
	c.MaxBuffer = or(c.MaxBuffer, 500)
	c.Backfill = or(c.Backfill, 24*time.Hour)
	c.AccessTTL = or(c.AccessTTL, 2*time.Hour)
	c.RefreshTTL = or(c.RefreshTTL, 90*24*time.Hour)
	if c.Clock == nil {
		c.Clock = clock.RealClock{}
	}
	if len(c.Accounts) == 0 {
		c.Accounts = []AccountConfig{{Handle: "alice.test"}}
	}
	l := &c.Limits
	l.WriteHour, l.WriteDay = or(l.WriteHour, 5000), or(l.WriteDay, 35000)
	l.PerIP, l.GetRepo = or(l.PerIP, 3000), or(l.GetRepo, 6000)
	l.LoginDay, l.LoginFive = or(l.LoginDay, 300), or(l.LoginFive, 30)
	l.Signup = or(l.Signup, 100)
	return c
}
