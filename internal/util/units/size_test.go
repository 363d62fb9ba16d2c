package units_test

import (
	"math"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/util/units"
)

// quantityParsers lists each parser with its accepted spellings, its rejected spellings and the
// start of its remedy.
var quantityParsers = map[string]struct {
	parse              func(string) (resource.Quantity, error)
	accepted, rejected map[string]string
	form               string
}{
	"size": {
		units.ParseSize,
		map[string]string{
			"2Gi": "2Gi", "2GiB": "2Gi", "2 gib": "2Gi", "2G": "2G", "2GB": "2G", " 2  GB ": "2G", "2g": "2G", "2Gb": "2G", "512mb": "512M",
			"1.5G": "1500M", "1.5Gi": "1536Mi", ".5Ti": "512Gi", "2 gigabytes": "2G", "2000K": "2M", "+2e9": "2G", "1E": "1E", "0": "0",
			"2147483648": "2147483648", "1.1Gi": "1181116007", "1181116006400m": "1181116007",
		},
		map[string]string{
			"512m": "thousandths of a byte", "2": "only 2 bytes", "4096": "only 4096 bytes", "1,5G": "comma", "1,000M": "comma",
			"2Gbit": "not a known unit", "1 000M": "not a known unit", "1.000.000k": "not a known unit", "8Ei": "too large", "Gi": "start with a number",
		},
		"use a size such as",
	},
	"bandwidth": {
		units.ParseBandwidth,
		map[string]string{
			"125M": "125M", "10Mi": "10Mi", "10MB/s": "10M", "10 MiB per second": "10Mi", "10MBps": "10M", "20000": "20k", "0": "0",
			"80Mbit/s": "10M", "80mbit": "10M", "1 Gbps": "125M", "80 megabits/sec": "10M",
		},
		map[string]string{
			"80Mb": "bits or bytes", "80mb/s": "bits or bytes", "80mbps": "bits or bytes", "100m": "thousandths", "1G/h": "not a known unit",
		},
		"use a rate such as",
	},
	"cores": {
		units.ParseCores,
		map[string]string{"2": "2", "0.5": "500m", "500m": "500m", "2 cores": "2", "1 Core": "1", "4vCPUs": "4", "250 millicores": "250m", "1k": "1k"},
		map[string]string{"500M": "not a known unit", "2Gi": "not a known unit", "0,5": "comma", "two": "start with a number"},
		"use a number of cores such as",
	},
}

// invalidEverywhere maps the values that no parser accepts to a part of the reason.
var invalidEverywhere = map[string]string{
	"": "is empty", "-1": "negative", "2\u00a0G": "non-breaking space", "2\u200b": "U+200B", "1e999999999": "",
	strings.Repeat("9", 90): "", strings.Repeat("9", 1<<20): "too long",
}

// checkRejected checks that each invalid value gets a short error with its reason and the correct form.
func checkRejected[T any](t *testing.T, parse func(string) (T, error), rejected map[string]string, form string) {
	t.Helper()
	for _, cases := range []map[string]string{rejected, invalidEverywhere} {
		for text, want := range cases {
			got, err := parse(text)
			if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), form) || len(err.Error()) > 200 {
				t.Errorf("%.40q: got %v, %v; want a short error with %q and %q", text, got, err, want, form)
			}
		}
	}
}

func TestParseQuantities(t *testing.T) {
	for name, p := range quantityParsers {
		t.Run(name, func(t *testing.T) {
			for text, want := range p.accepted {
				if got, err := p.parse(text); err != nil || got.String() != want {
					t.Errorf("%q: got %s, %v; want %s", text, &got, err, want)
				}
			}
			checkRejected(t, p.parse, p.rejected, p.form)
		})
	}
}

func TestFormatSize(t *testing.T) {
	for bytes, want := range map[int64]string{
		0: "0B", 512: "512B", 1024: "1Ki", 2 << 30: "2Gi", 1536 << 20: "1.5Gi", 20e9: "20G", 1.5e9: "1.5G", 1234567890: "1.1Gi", math.MaxInt64: "8Ei",
	} {
		if got := units.FormatSize(bytes); got != want {
			t.Errorf("FormatSize(%d) = %s, want %s", bytes, got, want)
		}
	}
}

// Every accepted value must print as text that parses to the same value. If Kubernetes accepts the
// original text too, both parsers must agree after rounding up.
func FuzzParseQuantities(f *testing.F) {
	for _, p := range quantityParsers {
		for text := range p.accepted {
			f.Add(text)
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		for name, p := range quantityParsers {
			got, err := p.parse(text)
			if err != nil {
				continue
			}
			// Kubernetes prints a million cores with a unit that ParseCores rejects.
			if name == "cores" && got.Value() >= 1e6 {
				continue
			}
			if again, err := p.parse(got.String()); err != nil || again.Cmp(got) != 0 || got.Sign() < 0 {
				t.Errorf("%s %q: printed as %s, which parses to %s, %v", name, text, &got, &again, err)
			}
			precision := resource.Scale(0)
			if name == "cores" {
				precision = resource.Milli
			}
			if want, err := resource.ParseQuantity(text); err == nil {
				if want.RoundUp(precision); want.Cmp(got) != 0 {
					t.Errorf("%s %q: got %s, want %s as in Kubernetes", name, text, &got, &want)
				}
			}
		}
	})
}
