package bucket

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"regexp"

	awsretry "github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/minio/minio-go/v7"

	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// failure is the error of a request: the operation, why it failed, and its kind.
type failure struct {
	text string
	err  error // as it came from the library
	kind error // one of package fs; nil if transient
}

func (f *failure) Error() string { return f.text }

func (f *failure) Unwrap() []error {
	if f.kind == nil {
		return []error{f.err}
	}
	return []error{f.err, f.kind}
}

// credentialsError is the error of a source of credentials, such as a program or a token service.
type credentialsError struct{ error }

func (e credentialsError) Unwrap() error { return e.error }

// explain returns a readable error, or nil if err is nil.
func (b *Bucket) explain(doing, name string, err error) error {
	if err == nil {
		return nil
	}
	why, kind := b.reason(err)
	return &failure{fmt.Sprintf("%s %s%s: %s", doing, urls.BucketScheme, b.name+"/"+b.prefix+name, why), err, kind}
}

// reason says why a request failed.
func (b *Bucket) reason(err error) (why string, kind error) {
	var answer minio.ErrorResponse
	var sent *url.Error
	switch {
	case errors.As(err, new(credentialsError)):
		wasRetried := errors.As(err, new(*awsretry.MaxAttemptsError)) // the SDK retries what is transient
		if !wasRetried && !errors.Is(err, context.Canceled) {
			kind = fs.ErrPermission
		}
		return "cannot get credentials: " + err.Error(), kind
	case errors.As(err, &answer):
		return b.answered(answer)
	case errors.As(err, new(*tls.CertificateVerificationError)), errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Sprintf("%s has an untrusted certificate: %v (set AWS_CA_BUNDLE to a file with its CA certificate)", b.service, inner(err)), fs.ErrInvalid
	case errors.As(err, &sent) && !errors.Is(err, context.Canceled):
		if text := sent.Err.Error(); text == "http: server gave HTTP response to HTTPS client" {
			return b.service + " uses http, not https", fs.ErrInvalid
		}
		if retry.IsMisconfigured(err) {
			kind = fs.ErrInvalid
		}
		return fmt.Sprintf("%s can't be reached: %v", b.service, inner(err)), kind
	}
	return err.Error(), nil
}

// inner returns an error without the method and the URL of the request, which the caller names better.
func inner(err error) error {
	if e := (*url.Error)(nil); errors.As(err, &e) {
		return e.Err
	}
	return err
}

// answered interprets an error response from the service.
func (b *Bucket) answered(a minio.ErrorResponse) (why string, kind error) {
	why = fmt.Sprintf("%s returned %s: %s", b.service, a.Code, a.Message)
	switch a.Code {
	case "NoSuchBucket":
		return fmt.Sprintf("there is no bucket %q at %s", b.name, b.service), fs.ErrInvalid
	case "NoSuchKey", "NoSuchUpload":
		return "there is no such object", fs.ErrNotExist
	case "PreconditionFailed":
		return "the object already exists", fs.ErrExist
	case "NotImplemented":
		return why, errors.ErrUnsupported
	case "AuthorizationHeaderMalformed", "InvalidRegion", "PermanentRedirect", "IllegalLocationConstraintException":
		if a.Region != "" {
			return fmt.Sprintf("the bucket is in region %s: set AWS_REGION", a.Region), fs.ErrInvalid
		}
		return why, fs.ErrInvalid
	case "InvalidBucketName", "MethodNotAllowed", "InvalidArgument", "InvalidRequest":
		return why, fs.ErrInvalid
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "AccessDenied", "AllAccessDisabled", "AccountProblem", "InvalidToken", "ExpiredToken":
		return why, fs.ErrPermission
	}
	switch status := a.StatusCode; {
	case status < http.StatusMultipleChoices: // the request has failed after the header was sent
		return why, nil
	case retry.IsBusy(status), status == http.StatusConflict, transientCode.MatchString(a.Code):
		return why, nil
	case status == http.StatusNotFound, status == http.StatusRequestedRangeNotSatisfiable:
		return why, fs.ErrInvalid
	case status >= http.StatusInternalServerError:
		return why, errors.ErrUnsupported
	}
	// Any other refusal may be that of expired credentials. Its code depends on the service, and HEAD gets none.
	return why, fs.ErrPermission
}

// transientCode matches the codes for throttling, and for a request that was delayed or damaged on its way.
var transientCode = regexp.MustCompile(
	`Throttl|SlowDown|TooManyRequests|RequestLimitExceeded|` +
		`RequestTimeout|IncompleteBody|(Bad|Invalid)Digest|(SHA256|Checksum)Mismatch`)
