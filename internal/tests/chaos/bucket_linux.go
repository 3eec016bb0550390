package chaos

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/net/bucket/fakes3"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
)

// logBucket holds the table of a [Log].
type logBucket struct {
	fakes3.Server
	days int
}

// One row in so many is a click whoever the user is. Otherwise the gradients would vanish after the first days.
const noiseEvery = 5

// grow adds parts until the table has some days.
func (b *logBucket) grow(days int) error {
	for ; b.days < days; b.days++ {
		rows := parquetfile.ClickLog(b.days*dayRows, (b.days+1)*dayRows)
		for i := 1; i < len(rows); i += noiseEvery {
			rows[i][len(rows[i])-1] = "1"
		}
		part, err := parquetfile.Encode(rows, groupRows)
		if err != nil {
			return err
		}
		day := time.Date(2026, 1, 1+b.days, 0, 0, 0, 0, time.UTC)
		b.Add(day.Format("clicks/dt=2006-01-02/part.parquet"), part)
	}
	return nil
}

// A gateway is the way of one machine to the bucket, with a key of its own.
type gateway struct {
	bucket      *logBucket
	url         string
	credentials string // the machine's file

	mu        sync.Mutex
	key       int // the number of the valid key
	throttled int // active faults
}

// openGateway serves a bucket on the loopback address. inPlace calls a function in the machine's network.
func openGateway(b *logBucket, credentials string, inPlace func(func() error) error) (*gateway, func() error, error) {
	g := &gateway{bucket: b, credentials: credentials}
	var l net.Listener
	err := g.writeKey()
	if err == nil {
		err = inPlace(func() (err error) {
			l, err = net.Listen("tcp", "127.0.0.1:0")
			return err
		})
	}
	if err != nil {
		return nil, nil, err
	}
	g.url = "http://" + l.Addr().String()
	server, ended := &http.Server{Handler: g, ReadHeaderTimeout: time.Minute}, make(chan error, 1)
	go func() { ended <- server.Serve(l) }()
	return g, func() error {
		closed := server.Close()
		if err := <-ended; !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return closed
	}, nil
}

// environment returns the variables by which a process uses the gateway, and nothing else.
func (g *gateway) environment() []string {
	return []string{
		"AWS_ENDPOINT_URL=" + g.url, "AWS_ENDPOINT_URL_S3=" + g.url, "AWS_REGION=us-east-1",
		"AWS_SHARED_CREDENTIALS_FILE=" + g.credentials, "AWS_CONFIG_FILE=" + os.DevNull, "AWS_PROFILE=",
		"AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=", "AWS_EC2_METADATA_DISABLED=true",
	}
}

func (g *gateway) writeKey() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	const text = "[default]\naws_access_key_id = key-%d\naws_secret_access_key = unchecked\n"
	return files.Replace(g.credentials, fmt.Appendf(nil, text, g.key))
}

// expire rejects the machine's key. The file gets the next one when heal is called.
func (g *gateway) expire() (heal func() error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.key++
	return g.writeKey
}

// throttle refuses all requests of some gateways until heal is called.
func throttle(all ...*gateway) (heal func() error) {
	add := func(faults int) {
		for _, g := range all {
			g.mu.Lock()
			g.throttled += faults
			g.mu.Unlock()
		}
	}
	add(1)
	return func() error {
		add(-1)
		return nil
	}
}

// ServeHTTP implements http.Handler.
func (g *gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	g.mu.Lock()
	isThrottled, valid := g.throttled > 0, fmt.Sprintf("Credential=key-%d/", g.key)
	g.mu.Unlock()
	switch {
	case isThrottled:
		http.Error(w, "<Error><Code>SlowDown</Code></Error>", http.StatusServiceUnavailable)
	case !strings.Contains(r.Header.Get("Authorization"), valid):
		http.Error(w, "<Error><Code>ExpiredToken</Code></Error>", http.StatusBadRequest)
	default:
		r.Header.Set("Authorization", "Credential="+fakes3.Key+"/")
		g.bucket.ServeHTTP(w, r)
	}
}
