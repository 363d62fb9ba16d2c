package recovery

import (
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/hex"
	"errors"

	"k8s.io/klog/v2"
)

// SubresourceBackupKey returns a [BackupKeyResponse]. It is a subresource of the ComputeContract
// named [AllContracts].
const SubresourceBackupKey = "backupkey"

// BackupKeyResponse contains the default passwords of a workspace's backups.
type BackupKeyResponse struct {
	// Passwords has one entry for each recovery key. The first entry belongs to the key of new repositories.
	Passwords []string `json:"passwords"`
	// NeverExported is KeyResponse.NeverExported, for a controller, which may not export the key. Only the default workspace gets it.
	NeverExported bool `json:"neverExported,omitempty"`
}

// BackupKey returns the default passwords of the workspace's backups, and whether their key was never exported.
func (c Client) BackupKey(ctx context.Context) (response BackupKeyResponse, err error) {
	// Disable logging, because client-go would log the response body at high verbosity.
	ctx = klog.NewContext(ctx, klog.Logger{})
	err = call(ctx, c.API.Post().Resource("computecontracts").Name(AllContracts).SubResource(SubresourceBackupKey), nil, &response)
	return response, err
}

// BackupPasswords returns the default passwords of the workspace's backups. New repositories use the
// first password. The other passwords open the repositories that were created with other keys.
func (c Client) BackupPasswords(ctx context.Context) ([]string, error) {
	response, err := c.BackupKey(ctx)
	if err != nil {
		return nil, err
	}
	if len(response.Passwords) == 0 {
		return nil, errors.New("the server returned no backup password")
	}
	return response.Passwords, nil
}

// BackupPassword derives a workspace's password from a recovery key. The password reveals neither
// the key, nor an SSH authority, nor another workspace's password. Existing repositories depend on
// the result, so it must never change.
func BackupPassword(key []byte, workspace string) (string, error) {
	password, err := hkdf.Key(sha256.New, key, nil, "backup password of "+workspace, sha256.Size)
	return hex.EncodeToString(password), err
}
