package bucket

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// keys passes the credentials of the SDK to the S3 client. The SDK caches them, and renews those whose expiry it knows,
// so the client asks each time. A file does not tell when its key expires, so keys reads the settings again after a
// rejection.
type keys struct {
	endpoint string

	renewing sync.Mutex
	readAt   time.Time // of the last renewal

	mu      sync.Mutex
	sdk     aws.CredentialsProvider
	last    credentials.Value // that sdk has returned
	version int               // counts the renewals that have found other credentials
}

// renewalGap limits how often rejected requests run a credential process, or ask a token service.
const renewalGap = time.Second

// IsExpired implements credentials.Provider.
func (k *keys) IsExpired() bool { return true }

// Retrieve implements credentials.Provider.
func (k *keys) Retrieve() (credentials.Value, error) {
	return k.RetrieveWithCredContext(&credentials.CredContext{})
}

// RetrieveWithCredContext implements credentials.Provider.
func (k *keys) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	k.mu.Lock()
	sdk, version := k.sdk, k.version
	k.mu.Unlock()
	value, err := retrieve(cmp.Or(cc.Context, context.Background()), sdk)
	k.mu.Lock()
	defer k.mu.Unlock()
	if version == k.version {
		k.last = value
	}
	return value, err
}

func retrieve(ctx context.Context, sdk aws.CredentialsProvider) (credentials.Value, error) {
	c, err := sdk.Retrieve(ctx)
	if err != nil {
		return credentials.Value{}, credentialsError{err}
	}
	return credentials.Value{
		AccessKeyID: c.AccessKeyID, SecretAccessKey: c.SecretAccessKey, SessionToken: c.SessionToken,
		SignerType: credentials.SignatureV4,
	}, nil
}

// current returns the version of the credentials with which the next request is signed.
func (k *keys) current() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.version
}

// renew reads the settings again, and reports whether there are other credentials than those of a rejected version.
// Settings that are unreadable or name another service are ignored, so the caller reports the rejection.
func (k *keys) renew(ctx context.Context, rejected int) bool {
	k.renewing.Lock()
	defer k.renewing.Unlock()
	if k.current() != rejected {
		return true
	}
	if time.Since(k.readAt) < renewalGap {
		return false
	}
	defer func() { k.readAt = time.Now() }()
	s, err := readSettings()
	if err != nil || s.endpoint != k.endpoint {
		return false
	}
	value, err := retrieve(ctx, s.credentials)
	k.mu.Lock()
	defer k.mu.Unlock()
	if err != nil || value == k.last {
		return false
	}
	k.sdk, k.last = s.credentials, value
	k.version++
	return true
}
