package kubernetes

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
)

// capabilities lists the capabilities that root keeps in a guest, so that it can switch users and
// install packages. The baseline level of the Pod Security Standards allows them.
var capabilities = []corev1.Capability{
	"AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "NET_BIND_SERVICE", "SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT",
}

// restricted returns a security context that complies with the restricted level of the Pod Security
// Standards. That level allows root only in a user namespace.
func restricted(user int64) *corev1.SecurityContext {
	return &corev1.SecurityContext{
		RunAsUser: &user, RunAsGroup: &user, RunAsNonRoot: ptr.To(user != 0), Privileged: ptr.To(false), AllowPrivilegeEscalation: ptr.To(false),
		Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}, Add: []corev1.Capability{"NET_BIND_SERVICE"}},
	}
}

// rootSecurityContext returns the security context of a guest that runs as a pod.
func (p *Provider) rootSecurityContext() *corev1.SecurityContext {
	security := restricted(0)
	if !p.config.Restricted {
		security.Capabilities.Add, security.AllowPrivilegeEscalation = capabilities, nil // sudo requires privilege escalation
	}
	return security
}
