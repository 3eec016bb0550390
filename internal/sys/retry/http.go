package retry

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/url"
)

// IsBusy reports whether a later request may get another HTTP status than that of an unsuccessful response.
func IsBusy(status int) bool {
	switch status {
	case http.StatusRequestTimeout, http.StatusTooManyRequests:
		return true
	case http.StatusNotImplemented, http.StatusHTTPVersionNotSupported:
		return false
	}
	return status >= http.StatusInternalServerError
}

// IsMisconfigured reports whether an HTTP client has failed because of an invalid URL or incompatible TLS settings.
// An unknown host name does not count, since a service may have no DNS record while it restarts.
func IsMisconfigured(err error) bool {
	if sent, ok := errors.AsType[*url.Error](err); ok && !isWebAddress(sent.URL) {
		return true
	}
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" {
		text := alert.Err.Error() // package tls does not export the type
		return text != "tls: internal error" && text != "tls: bad record MAC"
	}
	isNotTLS := errors.Is(err, http.ErrSchemeMismatch) || errors.As(err, new(tls.RecordHeaderError))
	return isNotTLS || errors.As(err, new(*tls.CertificateVerificationError)) || errors.As(err, new(*net.AddrError))
}

func isWebAddress(text string) bool {
	u, err := url.Parse(text)
	return err == nil && u.Host != "" && (u.Scheme == "http" || u.Scheme == "https")
}
