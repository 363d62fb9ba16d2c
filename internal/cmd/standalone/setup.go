package standalone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/apiserver/credentials"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	backupcontroller "socialweb.computer/infra-apiserver/internal/controller/backup"
	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/storage/pgetcd"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/internal/util/prompt"
	"socialweb.computer/infra-apiserver/internal/util/textfile"
)

// setup contains the flags and the results of infra-apiserver standalone setup.
type setup struct {
	*cli
	loginOptions
	hostOptions
	config               Config
	offerTo, requestFrom []string
	offer, request       bool
	backups, notifyFile  string
	capacity             string
	https, start         bool
	acme                 HTTPS
	in                   io.Reader

	// location is nil unless the user has named a storage. notifyURL is "" unless the user has named a receiver.
	location  *backupLocation
	notifyURL string
	// lastBucket has the previous answers about a bucket, which are the defaults after a failed test.
	lastBucket backupcontroller.Bucket
	// restarted is true if setup has restarted the service.
	restarted bool

	report
}

func (c *cli) newSetup() *cobra.Command {
	s := &setup{cli: c}
	cmd := &cobra.Command{
		Use:   "setup [HANDLE | DID]",
		Short: "Check this machine, log in to your account and write the configuration",
		Long: "Check this machine, log in to your account and write the configuration. Nothing is written unless all checks pass.\n\n" +
			"At a terminal, the command asks for everything that one machine needs, and offers to start the service. Each question has a flag.\n\n" +
			"To offer guests, the command checks KVM and QEMU or containers, the disk and how requesters can reach the machine. " +
			"Only the accounts that you name may rent. If that is only your own account, it gets the whole machine. Otherwise, they get half of it.\n\n" +
			"You can repeat the command. On an existing installation, it adds the offer, the request or --https, or changes --capacity. It keeps the login " +
			"and the rest of the file, so you can omit the account. With --backups, it copies the backups there, and stops the service only for the end of the copy.",
		Example: "  sudo infra-apiserver standalone setup alice.example.com\n" +
			"  sudo infra-apiserver standalone setup alice.example.com --request-from bob.example.com\n" +
			"  sudo infra-apiserver standalone setup alice.example.com --offer-to alice.example.com --request-from alice.example.com\n" +
			"  sudo infra-apiserver standalone setup bob.example.com --offer-to alice.example.com --relay tunnel@relay.example.com --relay-key relay-key\n" +
			"  sudo infra-apiserver standalone setup --offer-to carol.example.com --address alice.example.com",
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := s.run(cmd, strings.Join(args, ""))
			if errors.Is(err, context.Canceled) {
				return errors.New("the setup was interrupted: run the command again")
			}
			if refused := errors.Is(err, pdsnet.ErrAddressRefused); refused && exists(s.configPath()) {
				return fmt.Errorf("%w; if that address is yours, set allowPrivateAddresses: true in %s", err, s.configPath())
			} else if refused {
				return fmt.Errorf("%w; if that address is yours, add --allow-private-addresses", err)
			}
			return err
		},
	}
	flags := cmd.Flags()
	flags.StringSliceVar(&s.requestFrom, "request-from", nil, "Request guests from these accounts: handles, DIDs, or vouched for the accounts that you have vouched for.")
	flags.BoolVar(&s.request, "request", false, "Request guests, but only from the bidders that each contract names.")
	flags.StringSliceVar(&s.offerTo, "offer-to", nil, "Offer guests to these accounts: handles, DIDs, or vouched for the accounts that you have vouched for.")
	flags.BoolVar(&s.offer, "offer", false, "Prepare an offer, but allow nobody to use it yet.")
	flags.StringVar(&s.capacity, "capacity", "", "What the sizes of all guests may add up to: whole, half, or limits such as cpu=16,memory=8Gi,storage=100Gi,guests=10. "+
		"The whole machine is twice its disk, and for containers twice its memory. Half of it is half of the memory and of the free disk space.")
	flags.StringVar(&s.backups, "backups", "", "Store your guests' backups in this S3 bucket, as in https://s3.example.net/bucket, or in this directory. "+
		"The command asks for the bucket's keys, unless AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are set.")
	flags.StringVar(&s.notifyFile, "notify-url-file", "", "File that contains the URL of an ntfy topic, which is notified of problems.")
	flags.BoolVar(&s.https, "https", false, "Serve the names of routes at the ports 443 and 80, and obtain their certificates. This accepts the terms of the certificate authority.")
	flags.StringVar(&s.acme.Email, "acme-email", "", "Contact address for the certificate authority.")
	flags.StringVar(&s.acme.Directory, "acme-directory", "", "URL of the certificate authority's ACME directory. Defaults to Let's Encrypt.")
	flags.BoolVar(&s.start, "start", false, "Enable and start the service with systemd, or restart it on an existing installation.")
	flags.StringVar(&s.config.DataDir, "data-dir", "", "Directory for the store and the guests' disks. Defaults to /var/lib/infra-apiserver for "+
		"root, and to ~/.local/state/infra-apiserver for other users.")
	flags.IntVar(&s.config.Port, "port", installation.DefaultPort, "Port of the API server on 127.0.0.1.")
	flags.StringVar(&s.config.Database, "database", "", "PostgreSQL database to use instead of the embedded etcd: postgres://USER@HOST/DATABASE, "+
		"or the absolute path of a file that contains that URL.")
	flags.StringVar(&s.config.PLCURL, "plc-url", "", "URL of the did:plc directory. Defaults to https://plc.directory.")
	flags.BoolVar(&s.config.AllowPrivateAddresses, "allow-private-addresses", false, "Allow connections to PDSes and guests at private addresses.")
	s.hostOptions.addFlags(cmd)
	s.loginOptions.addFlags(cmd)
	return cmd
}

func (s *setup) run(cmd *cobra.Command, account string) error {
	ctx, c := cmd.Context(), &s.config
	s.in, s.out = cmd.InOrStdin(), cmd.OutOrStdout()
	account, err := s.chooseRoles(ctx, account)
	if err != nil {
		return err
	}
	if err := s.checkFlags(); err != nil {
		return err
	}
	warnWithoutIPv4(&s.report, procfs.DefaultMountPoint)
	if exists(s.configPath()) {
		return s.extend(cmd, account)
	}
	if account == "" {
		return fmt.Errorf("%s does not exist yet, so specify your account's handle or DID, or use sudo for the system's service", s.configPath())
	}
	if err := s.checkMachine(ctx); err != nil {
		return err
	}
	names := newAccounts(c)
	if err := s.resolveAccounts(ctx, names, account); err != nil {
		return err
	}
	if err := c.checkDataOwner(ctx); err != nil {
		return err
	}
	asksForHTTPS := !cmd.Flags().Changed("https") && s.root && s.request && s.relay == ""
	if err := s.insist(ctx, asksForHTTPS, func() error { return s.chooseHTTPS(ctx, asksForHTTPS) }); err != nil {
		return err
	}
	if c.Offer != nil {
		if err := s.checkHost(ctx); err != nil {
			return err
		}
	}
	if err := s.chooseBackups(ctx); err != nil {
		return err
	}
	if err := s.insist(ctx, s.notifyFile == "", func() error { return s.chooseReceiver(ctx, true) }); err != nil {
		return err
	}
	document, err := toNode(c)
	if err != nil {
		return err
	}
	document.HeadComment = "The configuration of infra-apiserver standalone. Restart the service after you change anything but the lists of accounts."
	file, err := names.format(document)
	if err != nil {
		return err
	}
	var secrets map[string][]byte
	err = s.insist(ctx, s.loginOptions == loginOptions{}, func() (err error) {
		secrets, err = s.login(cmd, s.cli, c)
		return err
	})
	if err != nil {
		return err
	}
	if err := s.write(file, secrets); err != nil {
		return err
	}
	s.line("Saved", "%s", s.configPath())
	s.warnOfOvercommit(&s.report, c)
	kubeconfig := s.installKubeconfig(c)
	s.printRecovery(ctx, c) // The key is read from the store, which the service locks.
	err = s.offerFirstStart(cmd)
	fmt.Fprint(s.out, kubeconfig)
	s.printNextSteps(c, cmp.Or(names.handles[c.Account], c.Account))
	return err
}

var errRequiresRequest = errors.New("--backups and --https apply only to the guests that you request: add --request-from HANDLE, or remove them")

var errRequiresOffer = errors.New("--capacity, --provider, --relay, --relay-key, --address, --ports and --image apply only to an offer: add --offer-to HANDLE, or remove them")

func (s *setup) describesOffer() bool { return s.hostOptions != (hostOptions{}) || s.capacity != "" }

func (s *setup) checkFlags() (err error) {
	s.offer, s.request = s.offer || len(s.offerTo) > 0, s.request || len(s.requestFrom) > 0
	switch installed := exists(s.configPath()); {
	case !installed && (s.backups != "" || s.https) && !s.request:
		return errRequiresRequest
	case s.acme != (HTTPS{}) && !s.https && (installed || !prompt.IsTerminal(s.in)):
		return errors.New("--acme-email and --acme-directory apply only to HTTPS: add --https, or remove them")
	case s.start && s.root && !s.hasUnit():
		return errors.New("--start requires a systemd unit, which root has only for the default configuration file: remove --start or --config")
	case !s.offer && !s.request && !installed:
		return errors.New("specify --request-from HANDLE to request guests, --offer-to HANDLE to offer them, or both")
	case s.config.Port < 1 || s.config.Port > 65535:
		return fmt.Errorf("--port %d: must be from 1 to 65535", s.config.Port)
	}
	_, dataDir := s.defaultPaths()
	if s.config.DataDir, err = filepath.Abs(cmp.Or(s.config.DataDir, dataDir)); err != nil {
		return err
	}
	return s.checkHostFlags()
}

func (s *setup) checkHostFlags() error {
	switch {
	case (s.relay == "") != (s.relayKey == ""):
		return errors.New("--relay and --relay-key must be used together: specify the relay, and a private key that it accepts")
	case !s.offer && s.describesOffer() && !exists(s.configPath()):
		return errRequiresOffer
	case s.provider != "" && !model.PropertiesOf(s.provider).Machines:
		return fmt.Errorf("--provider %q: must be qemu or container", s.provider)
	}
	return nil
}

// checkMachine checks the requirements that apply to every configuration. It runs before the login,
// so that the user does not log in for a setup that is going to fail.
func (s *setup) checkMachine(ctx context.Context) error {
	c := &s.config
	if err := s.checkDirectories(c); err != nil {
		return err
	}
	if _, err := os.Stat(c.path("lock")); err == nil {
		lock, err := installation.AcquireLock(c.DataDir)
		if err == nil {
			err = lock.Release()
		}
		if err != nil {
			return err
		}
	}
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp4", c.listenAddress())
	if err != nil {
		return fmt.Errorf("--port %d: the API server cannot listen there: stop the program that uses the port, or choose another one (%w)", c.Port, err)
	}
	if err := listener.Close(); err != nil || c.Database == "" {
		return err
	}
	if err := pgetcd.Check(ctx, pgetcd.Config{Database: c.Database}); err != nil {
		return fmt.Errorf("--database: %w", err)
	}
	s.line("Database", "%s", pgetcd.Location(c.Database))
	return nil
}

// checkDirectories returns an error unless the user can write the configuration file and the data directory.
func (c *cli) checkDirectories(config *Config) error {
	for _, target := range [][2]string{{"--config", filepath.Dir(c.configPath())}, {"--data-dir", config.DataDir}} {
		probe, err := os.MkdirTemp(existingParent(target[1]), ".infra-setup-")
		if err == nil {
			err = os.Remove(probe)
		}
		if err != nil {
			return fmt.Errorf("cannot create %s: run the command with sudo, or choose another %s (%w)", target[1], target[0], err)
		}
	}
	return nil
}

// checkDataOwner rejects a data directory that contains the credentials of another account. An
// earlier setup may have left such a directory behind.
func (c *Config) checkDataOwner(ctx context.Context) error {
	if old, err := credentials.NewDirectory(c.path("credentials")).Get(ctx, "default", installation.RepoName); err == nil && old.Identifier != c.Account {
		return fmt.Errorf("--data-dir %q belongs to the account %s: choose another directory", c.DataDir, old.Identifier)
	}
	return nil
}

// existingParent returns path, or its nearest parent that exists.
func existingParent(path string) string {
	for {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) || path == filepath.Dir(path) {
			return path
		}
		path = filepath.Dir(path)
	}
}

func (s *setup) resolveAccounts(ctx context.Context, names *accounts, account string) error {
	c := &s.config
	own, err := names.resolve(ctx, account)
	if err != nil {
		return fmt.Errorf("account %w", err)
	}
	c.Account = own[0]
	id, err := names.ids.Resolve(ctx, c.Account)
	if err != nil {
		return fmt.Errorf("account %q: check the handle or DID, and the network (%w)", account, err)
	}
	s.line("Account", "%s at %.256q", c.Account, id.PDSEndpoint())
	if s.request {
		c.Request = &Request{MaxPrice: "0"}
		if c.Request.Bidders, err = names.resolve(ctx, s.requestFrom...); err != nil {
			return fmt.Errorf("--request-from %w", err)
		}
	}
	if s.offer {
		if c.Offer == nil {
			s.warnOfEarlierOffer(ctx, id.PDSEndpoint())
		}
		c.Offer = &Offer{}
		if c.Offer.Requesters, err = names.resolve(ctx, s.offerTo...); err != nil {
			return fmt.Errorf("--offer-to %w", err)
		}
	}
	return nil
}

// write saves the results of the setup. It writes the configuration file last. If it fails, it
// removes the data directory, unless that directory already existed.
func (s *setup) write(config []byte, secrets map[string][]byte) (err error) {
	c := &s.config
	if existingParent(c.DataDir) != c.DataDir {
		defer func() {
			if err != nil {
				_ = os.RemoveAll(c.DataDir) // err is the one to report
			}
		}()
	}
	if err := c.saveCredentials(secrets); err != nil {
		return err
	}
	return s.save(config)
}

// save writes the files that the flags provide, and then the configuration.
func (s *setup) save(config []byte) error {
	if err := errors.Join(s.saveRelayKey(), s.location.save(&s.config), s.saveReceiver()); err != nil {
		return err
	}
	return atomicfile.WritePrivate(s.configPath(), config)
}

// saveRelayKey copies the file of --relay-key to the data directory, if that flag is set.
func (s *setup) saveRelayKey() error {
	if s.relayKey == "" {
		return nil
	}
	key, err := textfile.Read(s.relayKey)
	if err != nil {
		return err
	}
	return atomicfile.WritePrivate(s.config.path(relayKeyFile), key)
}

func (s *setup) printNextSteps(c *Config, account string) {
	fmt.Fprintf(s.out, "To check the service at any time, run:\n  %s\n", s.command("status"))
	if !c.receivers().Enabled() {
		fmt.Fprintf(s.out, "To be notified of problems, save the URL of an ntfy topic in a file, and run:\n  %s\n", s.command("setup --notify-url-file FILE"))
	}
	if c.Offer != nil && len(c.Offer.Requesters) == 0 {
		fmt.Fprintln(s.out, "Nobody can use the offer yet. To allow an account, run:\n  "+s.command("offer-to HANDLE"))
	} else if c.Offer != nil && !slices.Equal(c.Offer.Requesters, []string{c.Account}) {
		fmt.Fprintf(s.out, "Ask your requesters to run:\n  sudo infra-apiserver standalone setup THEIR-HANDLE --request-from %s\n", account)
	}
	if c.Request != nil {
		fmt.Fprintln(s.out, "To use kubectl-infra on another computer, set INFRA_SERVER=ssh://USER@HOST there, with your SSH login to this machine.")
	}
	switch {
	case c.Request == nil:
	case s.foundBackups():
		fmt.Fprintln(s.out, "The storage already has backups. Keep the recovery key that you have saved for them, which this installation will use too.\n"+
			"To bring their guests back, run:\n  kubectl-infra recover")
	case len(c.Request.Bidders) == 0:
		fmt.Fprintln(s.out, "To get a shell in a temporary guest, run:\n  kubectl-infra run --bidder HANDLE")
	case c.Gateway != nil && c.Gateway.HTTPS != nil:
		fmt.Fprintln(s.out, "To run the Compose project in a directory, and to give it a name, run:\n"+
			"  kubectl-infra deploy\n  kubectl-infra expose NAME PORT --host app.example.net --public")
	default:
		fmt.Fprintln(s.out, "To get a shell in a temporary guest, run:\n  kubectl-infra run")
	}
}
