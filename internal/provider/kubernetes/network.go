package kubernetes

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// policyName is the name of the NetworkPolicy that applies to all guests.
const policyName = "infra-guests"

// These address ranges are not part of the internet. They include private, shared, loopback and
// link-local ranges, and the metadata services of cloud providers.
var (
	private4 = []string{
		"0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "168.63.129.16/32", "169.254.0.0/16", "172.16.0.0/12", "192.0.0.0/24",
		"192.168.0.0/16", "198.18.0.0/15",
	}
	private6 = []string{"::1/128", "fc00::/7", "fe80::/10"}
)

// isolate creates the NetworkPolicies that a deployment's guests require.
func (p *Provider) isolate(ctx context.Context, r provider.Ref) error {
	if err := p.ensurePolicy(ctx, p.policy()); err != nil {
		return err
	}
	return p.ensurePolicy(ctx, p.tenantPolicy(r))
}

// ensurePolicy never updates an existing policy, because an operator may have edited it.
func (p *Provider) ensurePolicy(ctx context.Context, policy *networkingv1.NetworkPolicy) error {
	api := p.cluster.NetworkingV1().NetworkPolicies(p.config.Namespace)
	_, err := api.Get(ctx, policy.Name, metav1.GetOptions{})
	if !apierrors.IsNotFound(err) {
		return err
	}
	_, err = api.Create(ctx, policy, metav1.CreateOptions{})
	if apierrors.IsAlreadyExists(err) {
		return nil
	}
	return err
}

// policy returns the NetworkPolicy that lets guests reach the internet and their nameservers. The
// policy applies only to egress, so it does not restrict who can connect to a guest. Do not add an
// ingress rule that allows everything. With such a rule, some network plugins, such as kube-router,
// would also let the guests reach each other.
func (p *Provider) policy() *networkingv1.NetworkPolicy {
	block := func(cidr string, except ...string) networkingv1.NetworkPolicyPeer {
		return networkingv1.NetworkPolicyPeer{IPBlock: &networkingv1.IPBlock{CIDR: cidr, Except: except}}
	}
	names := networkingv1.NetworkPolicyEgressRule{}
	for _, protocol := range []corev1.Protocol{corev1.ProtocolUDP, corev1.ProtocolTCP} {
		names.Ports = append(names.Ports, networkingv1.NetworkPolicyPort{Protocol: ptr.To(protocol), Port: ptr.To(intstr.FromInt32(53))})
	}
	for _, address := range p.config.Nameservers {
		bits := 32
		if address.To4() == nil {
			bits = 128
		}
		names.To = append(names.To, block(fmt.Sprintf("%s/%d", address, bits)))
	}
	return &networkingv1.NetworkPolicy{
		ObjectMeta: metav1.ObjectMeta{Name: policyName, Namespace: p.config.Namespace},
		Spec: networkingv1.NetworkPolicySpec{
			PodSelector: metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{{Key: labelGuest, Operator: metav1.LabelSelectorOpExists}}},
			PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeEgress},
			Egress: []networkingv1.NetworkPolicyEgressRule{
				{To: []networkingv1.NetworkPolicyPeer{block("0.0.0.0/0", private4...), block("::/0", private6...)}}, names,
			},
		},
	}
}

// labelTenant identifies the tenant of a guest. Its value is the result of tenantID.
const labelTenant = "hosting.socialweb.computer/tenant"

// tenantID returns a digest of the workspace and the tenant, because a DID is not a valid label value.
func tenantID(r provider.Ref) string {
	sum := sha256.Sum256([]byte(r.Workspace + "/" + r.Tenant))
	return hex.EncodeToString(sum[:16])
}

// tenantPolicy lets the guests of one tenant reach each other. The general policy alone would block
// that traffic, even to a guest's public endpoint. The cluster translates the endpoint to a private
// address before it applies policies.
func (p *Provider) tenantPolicy(r provider.Ref) *networkingv1.NetworkPolicy {
	guests := metav1.LabelSelector{MatchLabels: map[string]string{labelTenant: tenantID(r)}}
	return &networkingv1.NetworkPolicy{
		ObjectMeta: metav1.ObjectMeta{Name: "infra-tenant-" + tenantID(r), Namespace: p.config.Namespace},
		Spec: networkingv1.NetworkPolicySpec{
			PodSelector: guests, PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeEgress},
			Egress: []networkingv1.NetworkPolicyEgressRule{{To: []networkingv1.NetworkPolicyPeer{{PodSelector: &guests}}}},
		},
	}
}
