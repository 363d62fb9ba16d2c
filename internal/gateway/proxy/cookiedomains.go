package proxy

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/net/publicsuffix"
	"k8s.io/apimachinery/pkg/util/validation"
)

// CookieDomains lists the domains for which a service may set cookies, as a single sign-on does. An empty
// list restricts each cookie to its route's name.
type CookieDomains []string

// ParseCookieDomains validates domain names. As in a cookie, case and a leading dot do not matter.
func ParseCookieDomains(values []string) (CookieDomains, error) {
	var domains CookieDomains
	for _, value := range values {
		domain := canonicalDomain(value)
		if len(validation.IsDNS1123Subdomain(domain)) > 0 {
			return nil, fmt.Errorf("%q: must be a domain name, such as example.net", value)
		}
		if suffix, _ := publicsuffix.PublicSuffix(domain); suffix == domain {
			return nil, fmt.Errorf("%q: is a public suffix, for which browsers accept no cookie: specify a domain that you own, such as example.%s", value, domain)
		}
		domains = append(domains, domain)
	}
	return domains, nil
}

func canonicalDomain(value string) string {
	return strings.ToLower(strings.TrimPrefix(strings.Trim(value, " \t"), "."))
}

// forbids reports whether an attribute of a cookie is a Domain that is not listed.
func (d CookieDomains) forbids(attribute string) bool {
	_, value, _ := strings.Cut(attribute, "=")
	return hasName(attribute, "Domain") && !slices.Contains(d, canonicalDomain(value))
}
