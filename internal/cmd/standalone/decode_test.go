package standalone

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const typedConfig = `account: did:web:bob.example.com
dataDir: /var/lib/infra-apiserver
request:
  maxPrice: 5€/mo
offer:
  requesters: []
  images: [{name: small, source: "file:///srv/images/small"}]
  address: bob.example.com
  capacity: {cpu: 8 cores, memory: 16 GiB, storage: 1.5TB}
  largestGuest: {cpu: 2.5, memory: 4gb, storage: 100G}
  warmPool: [{guests: 1, size: {cpu: 500m, memory: 512MiB}}]
  price: EUR 0,05 per hour
  keepUnreachableSeconds: 2 weeks
  keepEndedSeconds: 86_400
`

// A configuration uses the usual spellings, and offer-to rewrites the file. The values must keep
// their meaning and their spelling.
func TestConfigAcceptsUsualSpellings(t *testing.T) {
	m := &machine{T: t, config: filepath.Join(t.TempDir(), "standalone.yaml")}
	require.NoError(t, os.WriteFile(m.config, []byte(typedConfig), 0o600))
	m.run("offer-to", "vouched")
	c, data, err := (&cli{config: m.config}).readConfig()
	require.NoError(t, err)
	require.Contains(t, string(data), "memory: 16 GiB")

	document, err := toNode(c)
	require.NoError(t, err)
	standard, err := formatYAML(document)
	require.NoError(t, err)
	require.Contains(t, strings.Join(strings.Fields(strings.ReplaceAll(string(standard), `"`, "")), " "),
		"capacity: cpu: 8 memory: 16Gi storage: 1500G largestGuest: cpu: 2500m memory: 4G storage: 100G "+
			"warmPool: - guests: 1 size: cpu: 500m memory: 512Mi price: amount: 0.05 currency: EUR per: Hour "+
			"keepUnreachableSeconds: 1209600 keepEndedSeconds: 86400")
}

func TestConfigPriceForms(t *testing.T) {
	withPrice := func(price string) *Config {
		c, err := parseConfig([]byte(strings.Replace(typedConfig, "EUR 0,05 per hour", price, 1)))
		require.NoError(t, err, price)
		return c
	}
	want := withPrice("{amount: 0.05, currency: EUR, per: Hour}").Offer.Price
	require.Equal(t, want, withPrice("0.05 eur/h").Offer.Price)
	require.Equal(t, want, withPrice(`{amount: "0,05", currency: €, per: hour}`).Offer.Price)
	require.Nil(t, withPrice("free").Offer.Price)
	require.Nil(t, withPrice("0").Offer.Price)
}

func TestConfigAcceptsQuotedAndPaddedValues(t *testing.T) {
	c, err := parseConfig([]byte(typedConfig + "  guestsPerRequester: 09\n  nestedVirtualization: 'true'\nport: \"6443\"\n"))
	require.NoError(t, err)
	require.EqualValues(t, 9, *c.Offer.GuestsPerRequester)
	require.True(t, c.Offer.NestedVirtualization)
	require.Equal(t, 6443, c.Port)
}

// Earlier releases read a leading zero as YAML does. Their configurations must keep their meaning.
func TestConfigKeepsOctalNumbers(t *testing.T) {
	c, err := parseConfig([]byte(strings.Replace(typedConfig, "86_400", "010000", 1) + "  guestsPerRequester: 010\n"))
	require.NoError(t, err)
	require.EqualValues(t, 8, *c.Offer.GuestsPerRequester)
	require.EqualValues(t, 4096, *c.Offer.KeepEndedSeconds)
}

func TestConfigErrorsNameKeyValueAndForm(t *testing.T) {
	for _, c := range []struct{ old, new, want string }{
		{"512MiB", "512m", `line 11: offer.warmPool[0].size.memory: invalid value "512m": the unit m means thousandths of a byte in Kubernetes: use a size`},
		{"100G", "100", `offer.largestGuest.storage: invalid value "100": means only 100 bytes: use a size`},
		{"8 cores", "8Gi", `offer.capacity.cpu: invalid value "8Gi": "Gi" is not a known unit: use a number of cores`},
		{"4gb", "[4gb]", "offer.largestGuest.memory: invalid value: must be a single value"},
		{"2 weeks", "1 month", `offer.keepUnreachableSeconds: invalid value "1 month": months and years vary in length: use a number of seconds`},
		{"86_400", "9999999999", `offer.keepEndedSeconds: invalid value "9999999999": is too large`},
		{"EUR 0,05 per hour", "$5/month", `offer.price: invalid value "$5/month": $ is the sign of several currencies`},
		{"EUR 0,05 per hour", "{amount: 5, currency: EUR, per: Week}", "offer.price.per"},
		{"EUR 0,05 per hour", "{currency: EUR, per: Day}", "offer.price.amount"},
		{"guests: 1", "guests: 4294967297", `offer.warmPool[0].guests: invalid value "4294967297": must be a whole number`},
		{"  maxPrice", "\tmaxPrice", "replace the tab in line 4 with spaces"},
		{"account: ", "account:\u00a0", "replace the non-breaking space in line 1"},
		{"account: ", "```yaml\naccount: ", "remove the ``` in line 1"},
		{"5€/mo", "5", `request.maxPrice: price "5": the currency is missing: write it like`},
	} {
		_, err := parseConfig([]byte(strings.Replace(typedConfig, c.old, c.new, 1)))
		require.ErrorContains(t, err, c.want)
	}
}
