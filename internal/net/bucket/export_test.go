package bucket

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// OpenThrough is like Open, but needs no settings and no network.
func OpenThrough(service http.RoundTripper, key, address string) (*Bucket, error) {
	name, prefix, err := split(address)
	if err != nil {
		return nil, err
	}
	core, err := minio.NewCore("127.0.0.1", &minio.Options{
		Creds: credentials.NewStaticV4(key, "secret", ""), Region: "us-east-1", Transport: service, MaxRetries: 1,
	})
	if err != nil {
		return nil, err
	}
	return &Bucket{core: *core, keys: &keys{}, name: name, prefix: prefix, traffic: new(atomic.Int64)}, nil
}

// Await requests an object that never arrives, with a shorter limit than that of Whole.
func (s Source) Await(ctx context.Context, name string, limit time.Duration) error {
	return s.read(ctx, name, minio.GetObjectOptions{}, limit, nil)
}
