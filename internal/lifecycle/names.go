package lifecycle

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"
)

// hashLen is the number of hexadecimal SHA-256 digits in a hashed name.
const hashLen = 12

// ContractName returns the name of a contract's ComputeContract: infra-<infra>-<contract>, with the
// prefix einfra for an EphemeralInfra. A name longer than 253 bytes is shortened with a hash.
func ContractName(d *Deployment, contract string) string {
	name := plainName(d, contract)
	if len(name) > validation.DNS1123SubdomainMaxLength {
		return HashedName(d, contract)
	}
	return name
}

// HashedName returns a fallback name, for use when another owner's object already has the name from
// ContractName. For example, deployment "a-b" with contract "c" collides with deployment "a" with
// contract "b-c". A deleted owner may also have left a ComputeContract behind. The hash covers the
// deployment's UID and the contract's name, so the result is unique.
func HashedName(d *Deployment, contract string) string {
	return hashedName(plainName(d, contract), validation.DNS1123SubdomainMaxLength, string(d.UID)+"/"+contract)
}

// NextName returns the name for a replacement ComputeContract. Successive replacements alternate
// between two hashed names. These names cannot collide with the names of other contracts: the text
// that is hashed contains a slash, and a contract name cannot contain one.
func NextName(d *Deployment, contract, replaces string) string {
	if name := HashedName(d, contract); name != replaces {
		return name
	}
	return hashedName(plainName(d, contract), validation.DNS1123SubdomainMaxLength, string(d.UID)+"/"+contract+"/next")
}

func plainName(d *Deployment, contract string) string {
	prefix := "infra-"
	if d.Kind == KindEphemeralInfra {
		prefix = "einfra-"
	}
	return prefix + d.Name + "-" + contract
}

// hashedName appends a hash of text to name, and truncates name to fit the limit.
func hashedName(name string, limit int, text string) string {
	sum := sha256.Sum256([]byte(text))
	keep := limit - 1 - hashLen
	if len(name) < keep {
		keep = len(name)
	}
	// A DNS label must not be empty or end with a dash.
	return strings.TrimRight(name[:keep], "-.") + "-" + hex.EncodeToString(sum[:])[:hashLen]
}

// FieldManager returns the field manager for one deployment's ComputeContracts. Each deployment has
// its own manager. If two deployments apply a ComputeContract with the same name, they therefore
// get a conflict instead of a merged object.
func FieldManager(uid types.UID) string { return "infra-controller/" + string(uid) }
