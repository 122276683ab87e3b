package fleetcmd

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/spf13/pflag"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/commitstatus"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// statusTokenVariable names the environment variable with the token. A flag would show it to every user of the machine.
const statusTokenVariable = "PERCH_STATUS_TOKEN" //nolint:gosec // This is the name of the variable.

const (
	// finalStatusTimeout limits the attempts to post the result.
	finalStatusTimeout = 2 * time.Minute
	// interruptedStatusTimeout applies instead after a signal, because a pipeline kills a canceled job within seconds.
	interruptedStatusTimeout = 5 * time.Second
	// statusRetryInterval is the delay after a first error of the host. It doubles up to maxStatusRetryInterval.
	statusRetryInterval    = 2 * time.Second
	maxStatusRetryInterval = time.Minute
)

// statusPoster holds the --status flags of `perch fleet wait`, and posts the commit's status.
type statusPoster struct {
	target notify.Config
	link   string

	// publisher is nil if no status is posted.
	publisher *commitstatus.Publisher
	// No request is sent before retryAt.
	retryAt time.Time
	delays  backoff.ExponentialBackOff
}

func (p *statusPoster) addFlags(flags *pflag.FlagSet) {
	flags.StringVar(&p.target.Format, "status-host", "", "post a commit status to this `kind` of Git host: "+strings.Join(notify.GitHosts, ", "))
	flags.StringVar(&p.target.URL, "status-url", "", "`URL` of the repository on that host")
	flags.StringVar(&p.target.Cluster, "status-cluster", "", "`name` of the cluster; the status is named perch/NAME")
	flags.StringVar(&p.target.CAFile, "status-ca-file", "", "CA bundle `file` that replaces the system CAs for the Git host")
	flags.StringVar(&p.link, "status-link", "", "`URL` to which the status links, such as the job's log")
}

// complete validates the flags, and creates the publisher if any of them is set.
func (p *statusPoster) complete(flags *pflag.FlagSet, commit string) (err error) {
	isRequested := false
	flags.Visit(func(f *pflag.Flag) { isRequested = isRequested || strings.HasPrefix(f.Name, "status-") })
	if !isRequested {
		return nil
	}
	if !slices.Contains(notify.GitHosts, p.target.Format) {
		return fmt.Errorf("--status-host is %q, must be one of %s", p.target.Format, strings.Join(notify.GitHosts, ", "))
	}
	if _, err := p.target.RepositoryEndpoint(); err != nil {
		return fmt.Errorf("--status-url %w", err)
	}
	if err := notify.ValidateClusterName(p.target.Cluster); err != nil {
		return fmt.Errorf("--status-cluster is %q, %w", p.target.Cluster, err)
	}
	if p.link != "" && !isValidLink(p.link) {
		return fmt.Errorf("--status-link must be an http or https URL of at most %d bytes, without a username or password", commitstatus.MaxLinkBytes)
	}
	if p.target.CAFile != "" {
		if p.target.CAFile, err = filepath.Abs(p.target.CAFile); err != nil {
			return err
		}
	}
	if _, err := p.target.NewClient(); err != nil {
		return fmt.Errorf("connect to the Git host: %w", err)
	}
	token := strings.TrimSpace(os.Getenv(statusTokenVariable))
	if token == "" {
		return errors.New("$" + statusTokenVariable + " is empty; set it to a token that may set commit statuses")
	}
	if !fullHashPattern.MatchString(commit) {
		return fmt.Errorf("commit %s is not in the current clone; posting its status requires the full hash", commit)
	}
	name := commitstatus.ClusterStatusName(p.target.Cluster)
	p.publisher = &commitstatus.Publisher{Client: &commitstatus.Client{Target: p.target, Name: name, Token: token, Link: p.link, Version: cli.Version}}
	p.delays = backoff.ExponentialBackOff{InitialInterval: statusRetryInterval, MaxInterval: maxStatusRetryInterval, Multiplier: 2}
	return nil
}

func isValidLink(link string) bool {
	u, err := url.Parse(link)
	if err != nil || u.Host == "" || u.User != nil {
		return false
	}
	return (u.Scheme == "https" || u.Scheme == "http") && len(link) <= commitstatus.MaxLinkBytes
}

// postProgress posts a pending status, unless the host has recently failed.
func (p *statusPoster) postProgress(ctx context.Context, result *WaitResult) error {
	if p.publisher == nil || time.Now().Before(p.retryAt) {
		return nil
	}
	return p.publish(ctx, result.Commit, commitstatus.NewStatus(result.Verdict))
}

// postResult posts the final status, with retries. A commit without a result is canceled, because nothing would update
// its status after this process has exited.
func (p *statusPoster) postResult(ctx context.Context, result *WaitResult) error {
	if p.publisher == nil {
		return nil
	}
	status := commitstatus.NewStatus(result.Verdict)
	switch {
	case result.Outcome != lifecycle.Held || result.Failure != nil:
	case result.TimedOut:
		status = commitstatus.NewCanceledStatus(result.Verdict, "timed out")
	case result.isStalled:
		status = commitstatus.NewCanceledStatus(result.Verdict, "not seen on "+result.Waiting[0].Node)
	default:
		status = commitstatus.NewCanceledStatus(result.Verdict, "stopped waiting")
	}
	postCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalStatusTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(interruptedStatusTimeout, cancel) })()
	err := errors.New("the Git host has asked for a delay, or is unavailable")
	deadline, _ := postCtx.Deadline()
	for p.retryAt.Before(deadline) && wait.Sleep(postCtx, time.Until(p.retryAt)) {
		if err = p.publish(postCtx, result.Commit, status); err == nil {
			return nil
		}
		if commitstatus.IsPermanent(err) {
			break
		}
	}
	return fmt.Errorf("the commit status was not posted: %w", err)
}

func (p *statusPoster) publish(ctx context.Context, commit string, status commitstatus.Status) error {
	_, err := p.publisher.Publish(ctx, commit, status, true)
	if err == nil || ctx.Err() != nil {
		p.delays.Reset()
		return err
	}
	p.retryAt = time.Now().Add(max(p.delays.NextBackOff(), commitstatus.RetryAfter(err)))
	return err
}
