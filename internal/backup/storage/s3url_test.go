package storage

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestABucketsAddressIsAcceptedAsItsVendorShowsIt(t *testing.T) {
	const r2 = "0123456789abcdef0123456789abcdef.eu.r2.cloudflarestorage.com"
	for given, want := range map[string]string{
		"photos.fsn1.your-objectstorage.com":                  "fsn1.your-objectstorage.com/photos",
		"fsn1.your-objectstorage.com/photos":                  "fsn1.your-objectstorage.com/photos",
		"https://photos.s3.eu-central-1.amazonaws.com/":       "s3.eu-central-1.amazonaws.com/photos",
		"https://my.s3.photos.s3.amazonaws.com/a/b/":          "s3.amazonaws.com/my.s3.photos/a/b",
		"photos.s3-us-gov-west-1.amazonaws.com":               "s3-us-gov-west-1.amazonaws.com/photos",
		"https://s3.dualstack.eu-west-1.amazonaws.com/photos": "s3.dualstack.eu-west-1.amazonaws.com/photos",
		"Photos.s3.us-west-004.backblazeb2.com":               "s3.us-west-004.backblazeb2.com/photos",
		"https://" + r2 + "/photos":                           r2 + "/photos",
		"https://photos." + r2:                                r2 + "/photos",
		"https://photos.fra1.digitaloceanspaces.com":          "fra1.digitaloceanspaces.com/photos",
		"https://photos.fra1.cdn.digitaloceanspaces.com":      "fra1.digitaloceanspaces.com/photos",
		"s3:home.s3.example.net:9000/photos":                  "home.s3.example.net:9000/photos",
	} {
		got, err := CanonicalS3URL(" " + given + "\r\n")
		require.NoError(t, err, given)
		require.Equal(t, "https://"+want, got)
	}
	_, err := CanonicalS3URL("s3.us-west-004.backblazeb2.com")
	require.ErrorContains(t, err, "names no bucket")
}
