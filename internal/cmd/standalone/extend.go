package standalone

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"
)

// extend adds an offer, a request, HTTPS, a storage or a receiver to an existing installation, or changes its capacity.
// It keeps the login and the rest of the configuration file. Without such a flag, it finishes an interrupted setup.
func (s *setup) extend(cmd *cobra.Command, account string) error {
	ctx, c := cmd.Context(), &s.config
	old, data, err := s.readConfigForUpdate()
	if err != nil {
		return err
	}
	if err := s.checkCredentialsDir(old); err != nil {
		return err
	}
	if err := s.checkExtension(cmd, old); err != nil {
		return err
	}
	*c = *old
	if err := s.checkDirectories(c); err != nil {
		return err
	}
	names := newAccounts(c)
	if err := s.resolveAccounts(ctx, names, cmp.Or(account, old.Account)); err != nil {
		return err
	}
	if c.Account != old.Account {
		return fmt.Errorf("%s already exists for the account %s, not %s: omit the account, or choose another --config", s.configPath(), old.Account, c.Account)
	}
	if err := s.chooseHTTPS(ctx, false); err != nil {
		return err
	}
	if s.offer && old.Offer == nil {
		err = s.checkHost(ctx)
	} else if s.capacity != "" {
		err = s.changeCapacity(old.Offer, s.capacity)
	}
	if err != nil {
		return err
	}
	if s.backups != "" {
		if err := s.chooseBackups(ctx); err != nil {
			return err
		}
	}
	if err := s.chooseReceiver(ctx, false); err != nil {
		return err
	}
	file, err := s.extendedFile(old, data, names)
	if err != nil {
		return err
	}
	saved, err := parseConfig(file)
	if err != nil {
		return err
	}
	save := func() error {
		if now, err := os.ReadFile(s.configPath()); err != nil || !bytes.Equal(now, data) {
			return fmt.Errorf("%s changed during the checks: run the command again", s.configPath())
		}
		return s.save(file)
	}
	if s.location != nil {
		err = s.moveBackups(ctx, old, save)
	} else {
		err = save()
	}
	if err != nil {
		return err
	}
	return s.finishExtension(cmd, old, saved, cmp.Or(names.handles[c.Account], c.Account))
}

func (s *setup) finishExtension(cmd *cobra.Command, old, saved *Config, account string) error {
	s.line("Login", "is unchanged. To replace it, run: %s", s.command("login"))
	s.line("Saved", "%s", s.configPath())
	s.warnOfOvercommit(&s.report, saved)
	neverStarted, kubeconfig := !exists(saved.path(endpointFile)) && !exists(saved.path(appliedFile)), ""
	if neverStarted {
		kubeconfig = s.installKubeconfig(saved)
	}
	if old.Request == nil {
		s.printRecovery(cmd.Context(), saved)
	} else if neverStarted { // The first run may have ended before it gave this advice.
		fmt.Fprintln(s.out, "If this machine replaces a lost one, start the service, and run:\n  kubectl-infra recover\n"+
			"Otherwise, make sure that your password manager has the output of this command:\n  kubectl-infra recovery-key export")
	}
	err := s.offerRestart(cmd, saved)
	fmt.Fprint(s.out, kubeconfig)
	s.printNextSteps(saved, account)
	return err
}

// checkExtension returns an error if the flags contradict a setting that setup does not change.
func (s *setup) checkExtension(cmd *cobra.Command, old *Config) error {
	if err := s.checkOfferFlags(old); err != nil {
		return err
	}
	if (s.backups != "" || s.https) && !s.request && old.Request == nil {
		return errRequiresRequest
	}
	var errs []error
	for _, setting := range []struct {
		flag, key    string
		given, saved any
	}{
		{"data-dir", "dataDir", s.config.DataDir, filepath.Clean(old.DataDir)},
		{"port", "port", s.config.Port, old.port()},
		{"database", "database", s.config.Database, old.Database},
		{"plc-url", "plcURL", s.config.PLCURL, old.PLCURL},
		{"allow-private-addresses", "allowPrivateAddresses", s.config.AllowPrivateAddresses, old.AllowPrivateAddresses},
	} {
		// The message omits the values, because a database's URL can contain a password.
		if cmd.Flags().Changed(setting.flag) && setting.given != setting.saved {
			errs = append(errs, fmt.Errorf("--%s differs from the existing installation: remove the flag, or change %s in %s", setting.flag, setting.key, s.configPath()))
		}
	}
	return errors.Join(errs...)
}

func (s *setup) checkOfferFlags(old *Config) error {
	if old.Offer == nil {
		if !s.offer && s.describesOffer() {
			return errRequiresOffer
		}
		return nil
	}
	flags, advice := s.differences(old), ""
	if len(flags) == 0 {
		return nil
	}
	if slices.Contains(flags, "--address") && old.offersOnlyToItself() && len(s.offerTo) == 0 {
		advice = ". Your own guests require no address. " + throughSSH
	}
	return fmt.Errorf("%s already has an offer with other settings: remove %s, or edit the file to change the offer%s", s.configPath(), strings.Join(flags, " and "), advice)
}

// extendedFile returns the configuration file with the new sections. If a section already exists,
// extendedFile only adds the named accounts to it.
func (s *setup) extendedFile(old *Config, data []byte, names *accounts) ([]byte, error) {
	document, err := parseYAML(data)
	if err != nil {
		return nil, err
	}
	add := func(section, key string, existed bool, value any, accounts []string) error {
		node := child(document.Content[0], section, yaml.MappingNode)
		if existed {
			addAccounts(child(node, key, yaml.SequenceNode), accounts)
			return nil
		}
		added, err := toNode(value)
		if err == nil {
			node.Content = added.Content[0].Content
		}
		return err
	}
	if r := s.config.Request; s.request {
		err = add("request", "bidders", old.Request != nil, r, r.Bidders)
	}
	if o := s.config.Offer; s.offer && err == nil {
		err = add("offer", "requesters", old.Offer != nil, o, o.Requesters)
	}
	if err != nil {
		return nil, err
	}
	root := document.Content[0]
	if s.location != nil {
		setString(root, "backupDir", s.config.BackupDir)
		setString(root, "backupS3Config", s.config.BackupS3Config)
	}
	if s.https {
		err = setMapping(root, "gateway", "https", s.config.Gateway.HTTPS)
	}
	if o := old.Offer; o != nil && s.capacity != "" {
		err = errors.Join(err, setMapping(root, "offer", "capacity", o.Capacity), setMapping(root, "offer", "largestGuest", o.LargestGuest))
	}
	if err != nil {
		return nil, err
	}
	if s.notifyURL != "" {
		setString(child(root, "notify", yaml.MappingNode), "urlFile", s.config.Notify.URLFile)
	}
	return names.format(document)
}

// setMapping replaces a key of a section with the fields of a struct.
func setMapping(root *yaml.Node, section, key string, value any) error {
	node, err := toNode(value)
	if err == nil {
		child(child(root, section, yaml.MappingNode), key, yaml.MappingNode).Content = node.Content[0].Content
	}
	return err
}

// setString sets a key of a mapping, or removes it if the value is empty.
func setString(mapping *yaml.Node, key, value string) {
	node := child(mapping, key, yaml.ScalarNode)
	if node.SetString(value); value == "" {
		i := slices.Index(mapping.Content, node)
		mapping.Content = slices.Delete(mapping.Content, i-1, i+1)
	}
}
