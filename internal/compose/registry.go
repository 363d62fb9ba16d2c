package compose

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/distribution/reference"
)

// Credentials is the part of Docker's config.json that logs in to registries.
type Credentials struct {
	Auths map[string]login `json:"auths,omitempty"`
}

type login struct {
	Auth          string `json:"auth,omitempty"`
	Username      string `json:"username,omitempty"`
	Password      string `json:"password,omitempty"`
	IdentityToken string `json:"identitytoken,omitempty"`
}

// Credentials returns the logins in a config.json that the project's images require. The guest gets no others.
func (p *Project) Credentials(config []byte) (c Credentials, _ error) {
	const remedy = "create the file with `docker --config DIRECTORY login REGISTRY`, without a credential helper"
	if json.Unmarshal(bytes.TrimPrefix(config, []byte("\ufeff")), &c) != nil { // The error could quote a password.
		return c, errors.New("it is not Docker's config.json: " + remedy)
	}
	maps.DeleteFunc(c.Auths, func(address string, l login) bool {
		host, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(address, "https://"), "http://"), "/")
		return l == login{} || !slices.ContainsFunc(p.services, func(s service) bool {
			return host == reference.Domain(s.image) || host == "index."+reference.Domain(s.image)
		})
	})
	if len(c.Auths) == 0 {
		return c, errors.New("it has no password for a registry of the project's images: " + remedy)
	}
	return c, nil
}

func (c Credentials) values() (values []string) {
	for _, address := range slices.Sorted(maps.Keys(c.Auths)) {
		l := c.Auths[address]
		pair, _ := base64.StdEncoding.DecodeString(l.Auth) // Docker reports an invalid value.
		_, password, _ := strings.Cut(string(pair), ":")
		values = append(values, l.Auth, password, l.Password, l.IdentityToken)
	}
	return slices.DeleteFunc(values, func(value string) bool { return value == "" })
}
