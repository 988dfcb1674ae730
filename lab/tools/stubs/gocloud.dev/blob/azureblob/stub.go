// Package azureblob is left out.
package azureblob

import (
	"context"
	"errors"
	"net/url"

	"gocloud.dev/blob"
)

// Scheme is the URL scheme of Azure's containers.
const Scheme = "azblob"

// URLOpener refuses every URL.
type URLOpener struct{ MakeClient, ServiceURLOptions any }

// OpenBucketURL always fails.
func (*URLOpener) OpenBucketURL(context.Context, *url.URL) (*blob.Bucket, error) {
	return nil, errors.New("the lab's Pulumi stores its state only in files")
}

// NewDefaultClient does nothing.
func NewDefaultClient() {}

// NewDefaultServiceURLOptions returns empty options.
func NewDefaultServiceURLOptions() *struct{} { return &struct{}{} }
