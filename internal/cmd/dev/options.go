package dev

import (
	"io"
	"os"

	"github.com/spf13/pflag"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto/events"
	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/pkg/apiserver"
)

const (
	// DefaultPDSPort of the embedded PDS.
	DefaultPDSPort = 2583
	// DefaultDataDir is relative to where the process was started.
	DefaultDataDir = ".infra"
	// GuestsLocal hosts guests as processes of this machine.
	GuestsLocal = "local"
	// GuestsQEMU hosts guests as virtual machines on this machine.
	GuestsQEMU = "qemu"
)

// Options of dev. NewOptions makes good ones.
type Options struct {
	// DataDir holds everything that is kept.
	DataDir string
	// Port of the API server on 127.0.0.1; 0: any free one.
	Port int
	// PDSPort of the embedded PDS on 127.0.0.1; 0: any free one.
	PDSPort int
	// Workspaces opens the door /clusters/<workspace>/….
	Workspaces bool
	// KCP says how the server stands behind kcp.
	KCP *apiserver.KCPOptions
	// Controller runs the controller beside the server. It needs ComputeContracts.
	Controller bool
	// ComputeContracts serves the kind ComputeContract.
	ComputeContracts bool

	// Database is the address of a PostgreSQL to use in place of the embedded etcd, as
	// --database of serve takes it; "": there is none.
	Database string

	// Guests says who hosts the guests of requested contracts: GuestsLocal or GuestsQEMU. If
	// it is empty, the contracts wait for a fulfiller.
	Guests string
	// GuestAgent is the path of infra-guest; "": beside this program, or on the PATH.
	GuestAgent string
	// QEMUImage is the path or URL of the virtual machines' image. It defaults to Debian 13.
	QEMUImage string
	// QEMUReach lists the networks (CIDR) that virtual machines may connect to in addition to the internet.
	QEMUReach []string

	// PDS is the base URL of a PDS to use in place of the embedded one.
	PDS string
	// Identifier (a handle or a DID) of the account at PDS.
	Identifier string
	// PasswordFile holds the account's password, or an app password.
	PasswordFile string
	// PLC is the did:plc directory of the account at PDS; "": the public one, or
	// the PDS's own word where it is on loopback.
	PLC string
	// DisablePublicJetstream prevents the use of Bluesky's Jetstream for a busy PDS.
	DisablePublicJetstream bool

	// Out gets the start steps.
	Out io.Writer
	// Clock measures the start steps.
	Clock clock.PassiveClock
	// Deadlines is the controller's clock; nil: the real one.
	Deadlines clock.WithTicker
	// given tells whether a flag is on the command line; nil: there is none.
	given func(flag string) bool
	// Ready is called once, when the server is ready. Nil: nobody wants to know.
	Ready func(Info)
}

// Info describes a running dev server.
type Info struct {
	installation.Info
	// PDS describes the account and its PDS.
	PDS PDSInfo
}

// NewOptions returns the defaults.
func NewOptions() *Options {
	return &Options{
		DataDir:          DefaultDataDir,
		Port:             installation.DefaultPort,
		PDSPort:          DefaultPDSPort,
		KCP:              apiserver.NewKCPOptions(),
		ComputeContracts: true,
		Controller:       true,
		Out:              os.Stdout,
		Clock:            clock.RealClock{},
	}
}

// AddFlags binds the options to flags.
func (o *Options) AddFlags(fs *pflag.FlagSet) {
	o.given = fs.Changed
	fs.StringVar(&o.DataDir, "data-dir", o.DataDir, "Directory for all persistent data. Only one process can use it at a time.")
	fs.IntVar(&o.Port, "secure-port", o.Port, "Port of the API server on 127.0.0.1. Use 0 for any free port.")
	fs.IntVar(&o.PDSPort, "pds-port", o.PDSPort, "Port of the embedded PDS on 127.0.0.1. Use 0 for any free port.")
	fs.BoolVar(&o.Workspaces, "workspaces", o.Workspaces, "Also serve /clusters/<workspace>/apis/….")
	o.KCP.AddFlags(fs)
	fs.BoolVar(&o.ComputeContracts, "serve-computecontracts", o.ComputeContracts,
		"Serve the ComputeContract kind. Set to false if another server serves it.")
	fs.BoolVar(&o.Controller, "controller", o.Controller, "Run the controller, which requests and releases contracts. Requires "+
		"the ComputeContract kind.")
	fs.StringVar(&o.Database, "database", o.Database, "PostgreSQL database to use instead of the embedded etcd: "+
		"postgres://USER@HOST/DATABASE, or the absolute path of a file that contains that URL.")
	fs.StringVar(&o.Guests, "guests", o.Guests, "How to host the guests of requested contracts. A second account hosts them on "+
		"this machine: as processes with local, or as virtual machines with qemu. If empty, contracts wait for your own fulfiller.")
	fs.StringVar(&o.QEMUImage, "qemu-guests-image", o.QEMUImage, "Cloud image for --guests=qemu: the path of a qcow2 file, a "+
		"URL that ends in #sha256=… or #sha512=…, or a directory with vmlinuz and initrd. Defaults to Debian 13, which is downloaded for the first guest.")
	fs.StringSliceVar(&o.QEMUReach, "qemu-guests-reach", o.QEMUReach,
		"Networks (CIDR) that the guests of --guests=qemu may connect to in addition to the internet.")
	fs.StringVar(&o.PDS, "pds", o.PDS, "Base URL of a PDS to use instead of the embedded one. Requires --identifier and "+
		"--password-file.")
	fs.StringVar(&o.Identifier, "identifier", o.Identifier, "Handle or DID of the account at --pds.")
	fs.StringVar(&o.PasswordFile, "password-file", o.PasswordFile,
		"File that contains the password or an app password of the account at --pds.")
	fs.BoolVar(&o.DisablePublicJetstream, "disable-public-jetstream", o.DisablePublicJetstream,
		"Never connect to "+events.PublicJetstream+". By default, it is used if --pds is busy and has a public address.")
	fs.StringVar(&o.PLC, "plc-url", o.PLC, "URL of the did:plc directory for the account at --pds. Defaults to "+
		"https://plc.directory; a PDS on loopback is trusted to resolve its own accounts.")
}
