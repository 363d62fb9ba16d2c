package undelete

import (
	"context"
	"slices"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/lexicons"
)

// KeptDisk is a disk that a host keeps for the account of an AtprotoRepo.
type KeptDisk struct {
	recovery.KeptDisk
	repo string
}

// KeptDisks lists the kept disks of the workspace's accounts. If award is not empty, it returns that award's disk.
func KeptDisks(ctx context.Context, c *client.Client, award string) ([]KeptDisk, error) {
	repos, err := c.OwnRepos(ctx)
	if err != nil {
		return nil, err
	}
	var all []KeptDisk
	for _, repo := range repos {
		disks, err := c.Recovery().KeptDisks(ctx, repo, award)
		if err != nil {
			return nil, err
		}
		for i := range disks {
			if !slices.ContainsFunc(all, func(d KeptDisk) bool { return d.Key == disks[i].Key }) {
				all = append(all, KeptDisk{disks[i], repo})
			}
		}
	}
	return all, nil
}

// recordTarget returns the deployment that the disk was rented for. It derives the deployment from
// the record URI in the disk's award. The boolean is false for a private deployment, which has no
// record.
func (k *KeptDisk) recordTarget() (t client.Target, ok bool) {
	if k.Subject == nil || k.Subject.Record == "" {
		return client.Target{}, false
	}
	_, key := market.SplitURI(k.Subject.Record)
	if key.Collection == lexicons.EphemeralInfra {
		return client.Target{Kind: client.EphemeralInfras, Name: key.RKey}, true
	}
	return client.Target{Kind: client.Infras, Name: key.RKey}, true
}

// contractIn returns the name of the contract that last used the disk. It returns an empty string
// if that contract does not belong to the deployment t. The argument d is the deployment's object,
// or nil if the object no longer exists.
//
// The award of a private deployment contains only a digest of the contract's name. To recover the
// name, contractIn compares that digest with the digests of known names. It tries the name of each
// contract in d, and then the last argument.
func (k *KeptDisk) contractIn(t client.Target, d *client.Deployment, candidate string) string {
	named, public := k.recordTarget()
	switch {
	case t == client.Target{Kind: client.Infras, Name: k.Tombstone.Name}:
		return k.Tombstone.Contract
	case public && (named == t || d != nil && d.Status.Record != nil && d.Status.Record.URI == k.Subject.Record):
		return k.Subject.Contract
	case public || d == nil:
		return ""
	}
	for _, name := range append(d.ContractNames(), candidate) {
		if client.RequestedPrivately(d, k.Award, name) {
			return name
		}
	}
	return ""
}

// LastUse returns the deployment and the contract that last used the disk. Both are formatted as
// command-line arguments. The boolean is false if the disk's deployment was private, has no
// tombstone, and is not in the given list.
func (k *KeptDisk) LastUse(deployments []*client.Deployment) (name, contract string, known bool) {
	if t := k.Tombstone; t.Name != "" {
		return t.Name, t.Contract, true
	}
	for _, d := range deployments {
		if d != nil && k.contractIn(d.Target, d, "") != "" {
			return d.Arg(), k.contractIn(d.Target, d, ""), true
		}
	}
	if t, ok := k.recordTarget(); ok {
		return t.Arg(), k.Subject.Contract, true
	}
	return "", "", false
}

// LastUseAmong is like LastUse, but also asks the other disks of the same contract. A tombstone names only the last
// disk of a contract, and not those that a resize or a restore has left.
func (k *KeptDisk) LastUseAmong(disks []KeptDisk, deployments []*client.Deployment) (name, contract string, known bool) {
	name, contract, known = k.LastUse(deployments)
	if known || k.Subject == nil {
		return name, contract, known
	}
	for i := range disks {
		if !disks[i].For(k.Subject.Record, k.Subject.Contract) {
			continue
		}
		name, contract, known = disks[i].LastUse(deployments)
		if known {
			break
		}
	}
	return name, contract, known
}
