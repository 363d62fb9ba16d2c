package remote

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// installationContext is the context in the kubeconfig of a standalone service or a dev server.
const installationContext = "infra-dev"

// Kubeconfigs returns the files in which a user can have the installation's kubeconfig, in order of preference. A
// command that sshd starts usually lacks the variables of an interactive shell, so KUBECONFIG alone is not enough.
func Kubeconfigs(home string) []string {
	files := append(filepath.SplitList(os.Getenv(clientcmd.RecommendedConfigPathEnvVar)),
		filepath.Join(home, ".local", "state", "infra-apiserver", "admin.kubeconfig"), "/var/lib/infra-apiserver/admin.kubeconfig")
	for _, name := range slices.Backward(HomeKubeconfigs()) { // A later installation has taken a later name.
		files = append(files, filepath.Join(home, name))
	}
	return files
}

// HomeKubeconfigs returns the files in a home directory to which a standalone service writes its kubeconfig. It takes the first unused one.
func HomeKubeconfigs() []string {
	names := []string{".kube/config", ".kube/infra-apiserver.config"}
	for i := 2; i < 10; i++ {
		names = append(names, fmt.Sprintf(".kube/infra-apiserver-%d.config", i))
	}
	return names
}

// loadInstallation skips the kubeconfigs of other clusters, so that it never lends their credentials.
func loadInstallation(files []string) (*rest.Config, error) {
	for _, file := range files {
		if config, err := clientcmd.LoadFromFile(file); err == nil && config.Contexts[installationContext] != nil {
			return clientcmd.NewNonInteractiveClientConfig(*config, installationContext, &clientcmd.ConfigOverrides{}, nil).ClientConfig()
		}
	}
	return nil, errors.New("no readable file in ~/.kube or in the data directory belongs to a standalone service")
}
