package bucket

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io/fs"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
)

// settings holds the endpoint and the credentials.
type settings struct {
	endpoint    string
	region      string // "" if the service is to be asked
	credentials aws.CredentialsProvider
	tls         *tls.Config
}

const (
	amazon    = "https://s3.amazonaws.com"
	anyRegion = "aws-global" // lets roles be assumed if no region is configured
)

// readSettings resolves the environment and the configuration files with the AWS SDK. It sends no request.
func readSettings() (settings, error) {
	env, err := config.NewEnvConfig()
	var cfg aws.Config
	if err == nil {
		cfg, err = config.LoadDefaultConfig(context.Background(), withOptions(env))
	}
	if err != nil {
		return settings{}, fmt.Errorf("AWS configuration: %w: %w", err, fs.ErrInvalid)
	}
	if env.EC2IMDSClientEnableState != imds.ClientEnabled && aws.IsCredentialsProvider(cfg.Credentials, (*ec2rolecreds.Provider)(nil)) {
		return settings{}, fmt.Errorf("no credentials found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE; "+
			"to use an EC2 instance role, set AWS_EC2_METADATA_DISABLED=false: %w", fs.ErrPermission)
	}
	s := settings{endpoint: endpointOf(env, cfg), credentials: cfg.Credentials}
	// Only the roots: the SDK's configuration also offers HTTP/2, which the transport of a Bucket does not speak.
	s.tls = &tls.Config{RootCAs: cfg.HTTPClient.(*awshttp.BuildableClient).GetTransport().TLSClientConfig.RootCAs}
	if cfg.Region != anyRegion {
		s.region = cfg.Region
	}
	return s, nil
}

// withOptions sets where this package differs from the SDK's defaults. The EC2 instance metadata service is queried only if
// AWS_EC2_METADATA_DISABLED is "false": outside EC2, its address is unused or belongs to someone else.
func withOptions(env config.EnvConfig) config.LoadOptionsFunc {
	return func(o *config.LoadOptions) error {
		o.EC2IMDSClientEnableState = cmp.Or(env.EC2IMDSClientEnableState, imds.ClientDisabled)
		o.DefaultsModeOptions.Mode = aws.DefaultsModeLegacy // the mode "auto" would query that service
		o.DefaultRegion = anyRegion
		o.CredentialsCacheOptions = func(c *aws.CredentialsCacheOptions) { c.ExpiryWindow = time.Minute }
		roots, _ := x509.SystemCertPool() // a CA bundle is added to them; without them, it stands alone
		o.HTTPClient = awshttp.NewBuildableClient().WithTimeout(stall).WithTransportOptions(func(t *http.Transport) { t.TLSClientConfig.RootCAs = roots })
		return nil
	}
}

// endpointOf returns the endpoint of S3, in the order of "Service-specific endpoints" in the AWS SDKs and Tools Reference Guide.
func endpointOf(env config.EnvConfig, cfg aws.Config) string {
	var profile config.SharedConfig
	for _, source := range cfg.ConfigSources {
		if p, ok := source.(config.SharedConfig); ok {
			profile = p
		}
	}
	if aws.ToBool(cmp.Or(env.IgnoreConfiguredEndpoints, profile.IgnoreConfiguredEndpoints)) {
		return amazon
	}
	ofEnv, _, _ := env.GetServiceBaseEndpoint(context.Background(), "S3") // neither can fail
	ofProfile, _, _ := profile.GetServiceBaseEndpoint(context.Background(), "S3")
	return cmp.Or(ofEnv, env.BaseEndpoint, ofProfile, profile.BaseEndpoint, amazon)
}
