package bucket

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"
)

// settings holds the endpoint and the credentials.
type settings struct {
	endpoint, region string
	credentials      *credentials.Credentials
	roots            *tls.Config // nil means the system's CAs
}

const amazon = "https://s3.amazonaws.com"

// readSettings follows the AWS tools, with one exception: the EC2 instance metadata service is queried only if
// AWS_EC2_METADATA_DISABLED is "false". Outside EC2, its address is unused or belongs to someone else.
func readSettings(getenv func(string) string) (settings, error) {
	p, err := readProfile(getenv)
	if err != nil {
		return settings{}, err
	}
	s := settings{
		endpoint: cmp.Or(getenv("AWS_ENDPOINT_URL_S3"), getenv("AWS_ENDPOINT_URL"), p.get("endpoint_url"), amazon),
		region:   cmp.Or(getenv("AWS_REGION"), getenv("AWS_DEFAULT_REGION"), p.get("region")),
	}
	if s.credentials, err = findCredentials(getenv, p, s.region); err != nil {
		return settings{}, err
	}
	if path := getenv("AWS_CA_BUNDLE"); path != "" {
		pem, err := os.ReadFile(path)
		if err != nil {
			return settings{}, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
		}
		roots, err := x509.SystemCertPool()
		if err != nil {
			roots = x509.NewCertPool()
		}
		if !roots.AppendCertsFromPEM(pem) {
			return settings{}, fmt.Errorf("AWS_CA_BUNDLE: %s contains no certificate: %w", path, fs.ErrInvalid)
		}
		s.roots = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}
	return s, nil
}

// findCredentials returns the first credentials found in: the environment, a Kubernetes web identity token, the profile, the
// container, the EC2 instance.
func findCredentials(getenv func(string) string, p profile, region string) (*credentials.Credentials, error) {
	key, secret := getenv("AWS_ACCESS_KEY_ID"), getenv("AWS_SECRET_ACCESS_KEY")
	switch {
	case key != "" && secret != "":
		return credentials.NewStaticV4(key, secret, getenv("AWS_SESSION_TOKEN")), nil
	case key != "" || secret != "":
		return nil, fmt.Errorf("only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set: %w", fs.ErrPermission)
	case getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		role := &credentials.IAM{Region: region, Endpoint: getenv("AWS_ENDPOINT_URL_STS")}
		role.EKSIdentity.TokenFile, role.EKSIdentity.RoleARN = getenv("AWS_WEB_IDENTITY_TOKEN_FILE"), getenv("AWS_ROLE_ARN")
		role.EKSIdentity.RoleSessionName = cmp.Or(getenv("AWS_ROLE_SESSION_NAME"), "dlnode")
		return credentials.New(role), nil
	case p.has("aws_access_key_id", "sso_role_name", "credential_process"):
		return credentials.New(&credentials.FileAWSCredentials{Profile: p.name}), nil // reads both files, and again when they expire
	case p.has("role_arn"):
		return nil, fmt.Errorf("profile %q assumes a role, which is not supported (use the output of: aws configure export-credentials --format env): %w", p.name, fs.ErrPermission)
	case getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != "" || getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != "":
		role := &credentials.IAM{}
		role.Container.CredentialsRelativeURI = getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")
		role.Container.CredentialsFullURI = getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI")
		return credentials.New(role), nil
	case getenv("AWS_EC2_METADATA_DISABLED") == "false":
		return credentials.New(&credentials.IAM{}), nil
	}
	return nil, fmt.Errorf("no credentials found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE; "+
		"to use an EC2 instance role, set AWS_EC2_METADATA_DISABLED=false: %w", fs.ErrPermission)
}

// profile holds a profile from the AWS configuration files.
type profile struct {
	name     string
	sections []*ini.Section // the first one that has a field takes precedence
}

func (p profile) get(key string) string {
	for _, s := range p.sections {
		if v := s.Key(key).String(); v != "" {
			return v
		}
	}
	return ""
}

func (p profile) has(keys ...string) bool {
	for _, k := range keys {
		if p.get(k) != "" {
			return true
		}
	}
	return false
}

// readProfile reads the profile AWS_PROFILE. It need not exist if AWS_PROFILE is not set.
func readProfile(getenv func(string) string) (profile, error) {
	p := profile{name: cmp.Or(getenv("AWS_PROFILE"), "default")}
	home := cmp.Or(getenv("HOME"), getenv("USERPROFILE"))
	files := []struct{ path, section string }{
		{cmp.Or(getenv("AWS_SHARED_CREDENTIALS_FILE"), filepath.Join(home, ".aws", "credentials")), p.name},
		{cmp.Or(getenv("AWS_CONFIG_FILE"), filepath.Join(home, ".aws", "config")), "profile " + p.name},
	}
	for _, f := range files {
		text, err := ini.Load(f.path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return p, fmt.Errorf("%s: %w", f.path, err)
		}
		for _, name := range []string{f.section, p.name} {
			if s, err := text.GetSection(name); err == nil {
				p.sections = append(p.sections, s)
				break
			}
		}
	}
	if len(p.sections) == 0 && getenv("AWS_PROFILE") != "" {
		return p, fmt.Errorf("AWS_PROFILE: there is no profile %q in %s or %s: %w", p.name, files[0].path, files[1].path, fs.ErrPermission)
	}
	return p, nil
}
