package kubectlinfra

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/util/textfile"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// accessFlags contains the flags of `kubectl infra create` for keys, the Secret and connections.
type accessFlags struct {
	keyFiles, secrets, connections []string
}

func (a *accessFlags) addAccessFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVar(&a.keyFiles, "ssh-key", nil, "File with public keys that can log in as root, such as ~/.ssh/id_ed25519.pub. You can repeat the flag.")
	flags.StringSliceVar(&a.secrets, "secret", nil, "Secret whose keys appear as files in /run/secrets/infra, as NAME or NAMESPACE/NAME.")
	flags.StringSliceVar(&a.connections, "connect", nil, "Port of another contract of the Infra, as CONTRACT:PORT[:LOCALPORT]. "+
		"The guest reaches it at CONTRACT.internal. You can repeat the flag.")
	completeFlag(cmd, "secret", cobra.NoFileCompletions)
	completeFlag(cmd, "connect", cobra.NoFileCompletions)
}

func (a *accessFlags) addAccess(o *provision.LastingOptions) error {
	if len(a.connections) > 0 && o.Contract == "" {
		return errors.New("--connect requires two guests of one Infra: name them like shop/db and shop/web")
	}
	for _, text := range a.connections {
		connection, err := provision.ParseConnection(o.Contract, text)
		if err != nil {
			return fmt.Errorf("invalid --connect %w", err)
		}
		o.Connections = append(o.Connections, connection)
	}
	for _, text := range a.secrets {
		if o.Secret != nil {
			return errors.New("--secret: a guest has only one Secret, so put all keys in it")
		}
		o.Secret = &v1alpha1.SecretReference{Name: text}
		if namespace, name, ok := strings.Cut(text, "/"); ok {
			o.Secret.Namespace, o.Secret.Name = namespace, name
		}
	}
	for _, file := range a.keyFiles {
		keys, err := readPublicKeys(file)
		if err != nil {
			return err
		}
		o.SSHKeys = append(o.SSHKeys, slices.DeleteFunc(keys, func(key string) bool { return slices.Contains(o.SSHKeys, key) })...)
	}
	return nil
}

// readPublicKeys never quotes the file, which may contain a private key by mistake.
func readPublicKeys(file string) (keys []string, _ error) {
	const expected = "an OpenSSH public key file, such as ~/.ssh/id_ed25519.pub"
	content, err := textfile.Read(file)
	if err != nil {
		return nil, fmt.Errorf("--ssh-key: %w: specify a readable file", err)
	}
	// In files that were concatenated, a byte order mark can precede any key.
	text := strings.NewReplacer("\ufeff", "", "\r\n", "\n", "\r", "\n").Replace(textfile.Decode(content))
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		if _, _, _, _, err := ssh.ParseAuthorizedKey([]byte(line)); err != nil {
			return nil, fmt.Errorf("--ssh-key %q: line %d is not a public key: specify %s", file, i+1, expected)
		}
		keys = append(keys, line)
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("--ssh-key %q contains no key: specify %s", file, expected)
	}
	return keys, nil
}
