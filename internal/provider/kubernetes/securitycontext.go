package kubernetes

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
)

// capabilities that root keeps: those by which one user becomes another, and packages are
// installed. The level baseline of the Pod Security Standards admits them.
var capabilities = []corev1.Capability{
	"AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "NET_BIND_SERVICE", "SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT",
}

// restricted are the rights of a user at that level of the Pod Security Standards, which admits
// root in a user namespace alone.
func restricted(user int64) *corev1.SecurityContext {
	return &corev1.SecurityContext{
		RunAsUser: &user, RunAsGroup: &user, RunAsNonRoot: ptr.To(user != 0), Privileged: ptr.To(false), AllowPrivilegeEscalation: ptr.To(false),
		Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}, Add: []corev1.Capability{"NET_BIND_SERVICE"}},
	}
}

// rootRights are those of a guest that is a pod.
func (p *Provider) rootRights() *corev1.SecurityContext {
	rights := restricted(0)
	if !p.config.Restricted {
		rights.Capabilities.Add, rights.AllowPrivilegeEscalation = capabilities, nil // sudo escalates
	}
	return rights
}
