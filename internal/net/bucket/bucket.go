// Package bucket reads and writes objects in a bucket of an S3 service: Amazon S3, Google Cloud Storage, MinIO and others.
//
// Errors wrap fs.ErrNotExist for a missing object, fs.ErrExist for one that already exists, fs.ErrPermission for rejected
// credentials, a missing permission or another refusal, and fs.ErrInvalid for an invalid bucket or URL.
// A request that the service does not implement gives errors.ErrUnsupported. All other errors may be transient.
package bucket

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/dlnode/dlnode/checkpoint/mirror"
	"github.com/dlnode/dlnode/internal/format/urls"
)

// foreign matches unsupported or malformed URLs, such as gs://bucket and s3:/bucket. A single letter, as in C://, is a Windows drive.
var foreign = regexp.MustCompile(`(?i)[a-z0-9+.-]{2,}://|^s3:/`)

// CheckPath returns an error if text is a URL of any kind other than a bucket URL. Paths are accepted.
func CheckPath(text string) error {
	if urls.IsBucket(text) || !foreign.MatchString(text) {
		return nil
	}
	return fmt.Errorf("%q is neither a directory nor a bucket URL: use s3://BUCKET/PREFIX, and for Google Cloud Storage "+
		"also set AWS_ENDPOINT_URL=https://storage.googleapis.com: %w", text, fs.ErrInvalid)
}

// Bucket accesses the objects under one prefix of a bucket. Object names in its methods are relative to that prefix. It is safe
// for concurrent use.
//
// It implements mirror.Objects.
type Bucket struct {
	core    minio.Core
	keys    *keys
	service string // for messages
	name    string
	prefix  string // "" or ends with a slash

	traffic *atomic.Int64 // see Traffic
}

var _ mirror.Objects = (*Bucket)(nil)

// split returns the name of the bucket and the prefix of an address such as s3://bucket/a/prefix.
func split(address string) (name, prefix string, err error) {
	if urls.IsBucket(address) {
		name, prefix, _ = strings.Cut(address[len(urls.BucketScheme):], "/")
	}
	if s3utils.CheckValidBucketName(name) != nil || strings.ContainsAny(address, "?#\\") {
		return "", "", fmt.Errorf("%q is not a bucket URL (expected s3://BUCKET/PREFIX): %w", address, fs.ErrInvalid)
	}
	if prefix = strings.Trim(path.Clean("/"+prefix), "/"); prefix != "" {
		prefix += "/"
	}
	return name, prefix, nil
}

// Check returns an error if text is not a bucket URL. It sends no request.
func Check(text string) error {
	_, _, err := split(text)
	return err
}

// Open returns the objects below an address such as s3://bucket/prefix. It sends no request. The endpoint and the
// credentials come from the AWS environment variables and configuration files: see docs/reference/object-storage.md.
func Open(address string) (*Bucket, error) {
	name, prefix, err := split(address)
	if err != nil {
		return nil, err
	}
	s, err := readSettings()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	endpoint, err := url.Parse(s.endpoint)
	if err != nil || !isOrigin(endpoint) {
		return nil, fmt.Errorf("%s: invalid endpoint %q (expected a URL such as https://HOST:PORT): %w", address, s.endpoint, fs.ErrInvalid)
	}
	traffic, keys := new(atomic.Int64), &keys{endpoint: s.endpoint, sdk: s.credentials}
	opts := &minio.Options{
		Creds: credentials.New(keys), Secure: endpoint.Scheme == "https", Region: s.region,
		Transport: transport(s.tls, traffic), MaxRetries: tries,
	}
	core, err := minio.NewCore(endpoint.Host, opts)
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %w", address, err, fs.ErrInvalid)
	}
	return &Bucket{core: *core, keys: keys, service: s.endpoint, name: name, prefix: prefix, traffic: traffic}, nil
}

// Traffic returns the number of bytes that were sent and received so far. It tells a slow link from a silent service.
func (b *Bucket) Traffic() int64 { return b.traffic.Load() }

// request sends a request, and explains its error. If the credentials are rejected and the settings have others by
// now, it sends the request once more.
func (b *Bucket) request(ctx context.Context, doing, name string, send func() error) error {
	version := b.keys.current()
	err := b.explain(doing, name, send())
	if errors.Is(err, fs.ErrPermission) && b.keys.renew(ctx, version) {
		err = b.explain(doing, name, send())
	}
	return err
}

// tries is the number of attempts for a request that fails with a transient error. Callers that need more retry the call.
const tries = 3

// stall is how long a connection may go without progress.
const stall = time.Minute

func transport(roots *tls.Config, traffic *atomic.Int64) http.RoundTripper {
	dial := net.Dialer{Timeout: 10 * time.Second, KeepAlive: 30 * time.Second}
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := dial.DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return &idleTimeoutConn{c, traffic}, nil
		},
		TLSClientConfig: roots, TLSHandshakeTimeout: 10 * time.Second, ResponseHeaderTimeout: stall, IdleConnTimeout: stall / 2,
		MaxIdleConnsPerHost: 8, DisableCompression: true, // sizes and ranges are those of the stored bytes
	}
}

// idleTimeoutConn times out when nothing is sent or received for too long. The deadline also applies to a pending read.
type idleTimeoutConn struct {
	net.Conn
	traffic *atomic.Int64
}

func (c *idleTimeoutConn) Read(b []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(stall)); err != nil {
		return 0, err
	}
	n, err := c.Conn.Read(b)
	c.traffic.Add(int64(n))
	return n, err
}

func (c *idleTimeoutConn) Write(b []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(stall)); err != nil {
		return 0, err
	}
	n, err := c.Conn.Write(b)
	c.traffic.Add(int64(n))
	return n, err
}

// String returns the address.
func (b *Bucket) String() string { return urls.BucketScheme + path.Join(b.name, b.prefix) }

// List returns the objects whose names begin with prefix, by name.
func (b *Bucket) List(ctx context.Context, prefix string) (all []mirror.Object, err error) {
	err = b.each(ctx, prefix, func(name string, o minio.ObjectInfo) {
		all = append(all, mirror.Object{Name: name, Size: o.Size, Modified: o.LastModified})
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(all, func(a, b mirror.Object) int { return strings.Compare(a.Name, b.Name) }) // directory buckets list in any order
	return all, nil
}

// each calls use for the objects whose names begin with prefix, on all pages of the listing.
func (b *Bucket) each(ctx context.Context, prefix string, use func(name string, o minio.ObjectInfo)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	options := minio.ListObjectsOptions{Prefix: b.prefix + prefix, Recursive: true}
	listed := map[string]bool{} // since the listing may begin again
	return b.request(ctx, "list", prefix, func() error {
		for o := range b.core.ListObjectsIter(ctx, b.name, options) {
			if o.Err != nil {
				return o.Err
			}
			isFolder := strings.HasSuffix(o.Key, "/") // a marker created by a web console
			if !isFolder && !listed[o.Key] {
				listed[o.Key] = true
				use(strings.TrimPrefix(o.Key, b.prefix), o)
			}
		}
		return ctx.Err()
	})
}

// Get returns the content of an object starting at off, and its length.
func (b *Bucket) Get(ctx context.Context, name string, off int64) (io.ReadCloser, int64, error) {
	var opts minio.GetObjectOptions
	if off > 0 {
		if err := opts.SetRange(off, 0); err != nil {
			return nil, 0, err
		}
	}
	r, info, err := b.get(ctx, name, opts)
	return r, info.Size, err
}

func (b *Bucket) get(
	ctx context.Context, name string, opts minio.GetObjectOptions,
) (r io.ReadCloser, info minio.ObjectInfo, err error) {
	err = b.request(ctx, "read", name, func() (err error) {
		r, info, _, err = b.core.GetObject(ctx, b.name, b.prefix+name, opts)
		return err
	})
	return r, info, err
}

// sumKey is the name of an object's SHA-256 in its metadata.
const sumKey = "Sha256"

// Stat returns the size of an object, and the hex SHA-256 that was passed to Put, or "" if another tool wrote the object.
func (b *Bucket) Stat(ctx context.Context, name string) (size int64, sum string, err error) {
	err = b.request(ctx, "look up", name, func() error {
		info, err := b.core.StatObject(ctx, b.name, b.prefix+name, minio.StatObjectOptions{})
		size, sum = info.Size, info.UserMetadata[sumKey]
		return err
	})
	return size, sum, err
}

// partBytes is the part size of multipart uploads. One part is buffered in memory.
const partBytes = 16 << 20

// Put writes an object atomically. sum is its hex SHA-256. It repeats a rejected request only if content is an
// io.Seeker at its start.
func (b *Bucket) Put(ctx context.Context, name string, content io.Reader, size int64, sum string) error {
	opts := minio.PutObjectOptions{
		UserMetadata: map[string]string{sumKey: sum}, PartSize: partBytes, NumThreads: 1,
		ContentType: "application/octet-stream",
	}
	var err error
	return b.request(ctx, "write", name, func() error {
		if err == nil || rewinds(content) {
			_, err = b.core.Client.PutObject(ctx, b.name, b.prefix+name, onlyReader{content}, size, opts)
		}
		return err
	})
}

// rewinds moves a reader to its start, and reports whether that is possible.
func rewinds(r io.Reader) bool {
	s, seeks := r.(io.Seeker)
	if !seeks {
		return false
	}
	_, err := s.Seek(0, io.SeekStart)
	return err == nil
}

// onlyReader hides other methods, by which minio would read in several goroutines or from the start again.
type onlyReader struct{ io.Reader }

// PutNew writes a small object unless it already exists. Some services don't support conditional writes: then the error
// wraps errors.ErrUnsupported, or the object is overwritten.
func (b *Bucket) PutNew(ctx context.Context, name string, content []byte) error {
	opts := minio.PutObjectOptions{ContentType: "application/octet-stream"}
	opts.SetMatchETagExcept("*")
	return b.request(ctx, "write", name, func() error {
		r := bytes.NewReader(content)
		_, err := b.core.Client.PutObject(ctx, b.name, b.prefix+name, r, r.Size(), opts)
		return err
	})
}

// Delete removes an object. It returns nil if there is none.
func (b *Bucket) Delete(ctx context.Context, name string) error {
	err := b.request(ctx, "delete", name, func() error {
		return b.core.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{})
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// DeleteParts aborts the incomplete multipart uploads of matching objects that started before the given time. They use storage
// but do not appear in listings.
func (b *Bucket) DeleteParts(ctx context.Context, before time.Time, match func(name string) bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for u := range b.core.ListIncompleteUploads(ctx, b.name, b.prefix, true) {
		if u.Err != nil {
			return b.explain("list unfinished uploads in", "", u.Err)
		}
		if u.Initiated.Before(before) && match(strings.TrimPrefix(u.Key, b.prefix)) {
			if err := b.core.AbortMultipartUpload(ctx, b.name, u.Key, u.UploadID); err != nil {
				return b.explain("remove an unfinished upload of", strings.TrimPrefix(u.Key, b.prefix), err)
			}
		}
	}
	return nil
}

// isOrigin reports whether a URL names an HTTP server, and no path on it.
func isOrigin(u *url.URL) bool {
	return (u.Scheme == "https" || u.Scheme == "http") && u.Host != "" && strings.Trim(u.Path, "/") == ""
}
