package pgetcd

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// ignoredOptions lists the libpq options that make no difference here: only one host is writable,
// requests have their own timeouts, and neither GSSAPI nor TLS compression is used.
var ignoredOptions = []string{"load_balance_hosts", "tcp_user_timeout", "gsslib", "gssdelegation", "sslcompression", "sslkeylogfile"}

// unsupportedOptions lists the libpq options that ask for a security feature. pgx lacks these
// features, so ignoring the options would be unsafe.
var unsupportedOptions = []struct {
	name     string
	harmless []string // values that request no protection
	remedy   string
}{
	{"gssencmode", []string{"disable", "prefer"}, "use sslmode=verify-full instead"},
	{"requiressl", []string{"0"}, "use sslmode=require instead"},
	{"sslcrl", nil, "remove it, and remove revoked authorities from sslrootcert"},
	{"sslcrldir", nil, "remove it, and remove revoked authorities from sslrootcert"},
	{"requirepeer", nil, "remove it, and restrict write access to the socket's directory"},
}

var tlsVersions = map[string]uint16{"": 0, "tlsv1": tls.VersionTLS10, "tlsv1.1": tls.VersionTLS11, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13}

// applyClientOptions handles the options of libpq that pgx does not know. pgx would send them to the
// server as settings, and the server would refuse the connection.
func applyClientOptions(config *pgx.ConnConfig) error {
	params := config.RuntimeParams
	for _, name := range ignoredOptions {
		delete(params, name)
	}
	for _, o := range unsupportedOptions {
		if value := takeOption(config, o.name); value != "" && !slices.Contains(o.harmless, value) {
			return fmt.Errorf("the option %s is not supported: %s", o.name, o.remedy)
		}
	}
	params["application_name"] = cmp.Or(params["application_name"], takeOption(config, "fallback_application_name"), "infra-apiserver")
	params["client_encoding"] = "UTF8" // pgx requires it, and all data is binary
	return cmp.Or(applyKeepalives(config), applyTLSVersions(config), applyHostAddresses(config))
}

// takeOption returns the value of an option, and keeps it from being sent to the server.
func takeOption(config *pgx.ConnConfig, name string) string {
	value := config.RuntimeParams[name]
	delete(config.RuntimeParams, name)
	return value
}

// targets lists the hosts in the order in which pgx tries them. A host can occur with and without TLS.
func targets(config *pgx.ConnConfig) []*pgconn.FallbackConfig {
	return append([]*pgconn.FallbackConfig{{Host: config.Host, Port: config.Port, TLSConfig: config.TLSConfig}}, config.Fallbacks...)
}

func applyKeepalives(config *pgx.ConnConfig) error {
	enabled, idle, interval, count := 1, 0, 0, 0
	for name, to := range map[string]*int{"keepalives": &enabled, "keepalives_idle": &idle, "keepalives_interval": &interval, "keepalives_count": &count} {
		if value := takeOption(config, name); value != "" {
			var err error
			if *to, err = strconv.Atoi(value); err != nil {
				return fmt.Errorf("the option %s must be an integer", name)
			}
		}
	}
	dialer := &net.Dialer{KeepAlive: -1, KeepAliveConfig: net.KeepAliveConfig{
		Enable: enabled != 0, Idle: time.Duration(idle) * time.Second, Interval: time.Duration(interval) * time.Second, Count: count,
	}}
	config.DialFunc = dialer.DialContext
	return nil
}

func applyTLSVersions(config *pgx.ConnConfig) error {
	lowest, lowestOK := tlsVersions[strings.ToLower(takeOption(config, "ssl_min_protocol_version"))]
	highest, highestOK := tlsVersions[strings.ToLower(takeOption(config, "ssl_max_protocol_version"))]
	if !lowestOK || !highestOK {
		return errors.New("the options ssl_min_protocol_version and ssl_max_protocol_version must be versions such as TLSv1.3")
	}
	for _, target := range targets(config) {
		if target.TLSConfig != nil {
			target.TLSConfig.MinVersion, target.TLSConfig.MaxVersion = lowest, highest
		}
	}
	return nil
}

// applyHostAddresses implements hostaddr, which replaces the DNS lookup of each host.
func applyHostAddresses(config *pgx.ConnConfig) error {
	list := takeOption(config, "hostaddr")
	if list == "" {
		return nil
	}
	hosts := slices.CompactFunc(targets(config), func(a, b *pgconn.FallbackConfig) bool { return a.Host == b.Host && a.Port == b.Port })
	addresses, byHost := strings.Split(list, ","), map[string][]string{}
	for i, address := range addresses {
		if _, err := netip.ParseAddr(address); err != nil || len(hosts) != 1 && len(hosts) != len(addresses) {
			return errors.New("the option hostaddr must list one IP address for each host")
		}
		host := hosts[i%len(hosts)].Host
		byHost[host] = append(byHost[host], address)
	}
	config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return byHost[host], nil }
	return nil
}
