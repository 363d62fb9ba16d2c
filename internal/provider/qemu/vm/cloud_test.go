package vm

import (
	"os"
	"path/filepath"
	"testing"
)

// The disk that cloud-init reads has all that makes a guest, anew at each start.
func TestCloudSeed(t *testing.T) {
	dir := t.TempDir()
	agent, meta := filepath.Join(dir, "agent"), filepath.Join(dir, "seed", "meta-data")
	if err := os.Mkdir(filepath.Dir(meta), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, version := range []string{"first", "2nd"} {
		for _, path := range []string{agent, meta} {
			if err := os.WriteFile(path, []byte(version), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if err := makeCloudSeed(dir, agent); err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string]string{"infra-guest": version, "meta-data": version, "user-data": userData} {
			if got, err := os.ReadFile(filepath.Join(dir, cloudSeed, name)); err != nil || string(got) != want {
				t.Errorf("%s: %q, %v", name, got, err)
			}
		}
	}
}
