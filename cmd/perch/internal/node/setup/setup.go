// Package setup configures a node, enrolls it in its cluster and starts its agent.
//
// Setup is safe to run on a production node. Unless the operator requests otherwise, it leaves the node in a state in
// which no Pod changes, even after a reboot. It is idempotent, and preserves the content of an existing configuration.
package setup

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/checks"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/systemd"
	"github.com/perch-gitops/perch/internal/controlplane"
)

// Run sets up this node. The report lists the actions that were taken, even if there is an error.
func Run(ctx context.Context, o Options) (Report, error) {
	r := &runner{Options: o, report: Report{DryRun: o.DryRun, Outcome: Failed, Checks: checks.Results{}, Actions: []Action{}}}
	err := r.run(ctx)
	if err != nil {
		r.finish(Failed, "")
	}
	return r.report, err
}

// runner holds the state of one run.
type runner struct {
	Options
	report Report

	file configFile
	// unit is nil if unitErr is set.
	unit    *systemd.Unit
	unitErr error
	// isAgentRunning is true if an agent was running when setup started, with or without systemd.
	isAgentRunning bool
	// isEnrolled is true if the enrollment succeeded or, in a dry run, would succeed.
	isEnrolled bool
	// canRenew is true if the renewal service would find kubeadm and a certificate to renew.
	canRenew bool
	// needsAgeKey is true if the node has no identity, so that setup creates one when it writes the configuration.
	needsAgeKey bool

	// desired is the configuration that setup intends to write, and node holds the facts that result from it.
	desired *document
	node    *checks.Node
}

func (r *runner) run(ctx context.Context) error {
	if err := r.inspect(ctx); err != nil {
		return err
	}
	// A mistyped URL or credential must not replace one that works.
	if !r.node.HasCommit() {
		r.report.Checks = r.node.Run(ctx, checks.NameConfiguration, checks.NameGit, checks.NameSignature)
		r.report.Summary = "The repository provided no acceptable commit, so the new settings are not written. Fix the failed check, then run this command again."
		return r.protectExistingConfig(ctx)
	}
	if err := r.enroll(ctx); err != nil {
		return err
	}
	r.runChecks(ctx)
	if err := ctx.Err(); err != nil {
		return err
	}

	obstacle, advice := r.findObstacle()
	switch {
	case obstacle == "":
		if err := r.writeDesiredConfig(); err != nil {
			return err
		}
		if err := r.grantAccess(ctx); err != nil {
			return err
		}
		if err := r.startAgent(ctx); err != nil {
			return err
		}
		return r.enableRenewal(ctx)
	case r.isAgentRunning:
		r.report.Outcome = obstacle
		r.report.Summary = "The agent keeps running with its previous settings. " + advice
		if dirs := r.node.ForeignDirs; len(dirs) > 0 {
			r.report.Notes = append(r.report.Notes, "the service cannot write to "+strings.Join(dirs, " and ")+" until this command has succeeded")
		}
		return r.protectExistingConfig(ctx)
	default:
		// The Debian package enables the unit, and the unit starts as soon as the configuration has a URL.
		if err := r.disableService(ctx); err != nil {
			return err
		}
		if err := r.grantAccess(ctx); err != nil {
			return err
		}
		r.report.Outcome = obstacle
		r.report.Summary = "The agent is not started. " + advice
		return r.writeDesiredConfig()
	}
}

// inspect builds the desired configuration, and determines its effect on the node.
func (r *runner) inspect(ctx context.Context) (err error) {
	if r.ConfigPath == config.DefaultPath && os.Geteuid() != 0 {
		return fmt.Errorf("perch setup must run as root: %w", fs.ErrPermission)
	}
	if r.AdminKubeconfig != "" && !exists(r.AdminKubeconfig) {
		return &InputError{fmt.Errorf("--kubeconfig: %s does not exist", r.AdminKubeconfig)}
	}
	r.unit, r.unitErr = systemd.Find(ctx, r.ConfigPath)
	r.inspectRenewal(ctx)
	if r.file, err = readConfigFile(r.ConfigPath); err != nil {
		return &InputError{err}
	}
	if r.desired, err = r.buildConfig(ctx); err != nil {
		return &InputError{err}
	}
	r.node, err = checks.Inspect(ctx, checks.Options{ConfigPath: r.ConfigPath, Content: r.desired.bytes(), Version: r.Version,
		GrantsAccess: true, CreatesKey: r.needsAgeKey, OnFetchProgress: r.OnFetchProgress})
	if err != nil {
		return err
	}
	if err := r.node.ConfigErr; err != nil {
		return &InputError{r.attributeProblems(err, r.desired)}
	}
	r.report.Node = r.node.Config.Node.Name
	r.isAgentRunning = r.unit != nil && r.unit.IsActive || isListening(ctx, r.node.Config.Socket)
	return nil
}

// runChecks runs every check except that of the agent, which setup has yet to start.
func (r *runner) runChecks(ctx context.Context) {
	names := slices.DeleteFunc(checks.Names(), func(name string) bool { return name == checks.NameAgent })
	r.report.Checks = r.node.Run(ctx, names...)
	for i := range r.report.Checks {
		r.tolerateMissingEnrollment(&r.report.Checks[i])
	}
}

// findObstacle returns the reason why the agent must not start with the desired configuration, and advice for the
// operator. The reason is empty if there is none.
func (r *runner) findObstacle() (obstacle Outcome, advice string) {
	changes, isKnown := r.node.PendingChanges()
	// A running agent would apply these changes anyway, unless the new settings cause them.
	isCausedBySetup := !r.isAgentRunning || r.hasNewSettings()
	switch {
	case r.node.IsBootstrapImpossible():
		return BootstrapRefused, "etcd has no data, and cannot create a cluster with " + controlplane.ExistingClusterArgument +
			", even with --bootstrap-etcd. Follow the advice of the check etcd-bootstrap."
	case r.node.IsBootstrapRefused():
		return BootstrapRefused, "The next sync could create a new etcd cluster. Join this node to its cluster first, or pass --bootstrap-etcd and --start to create one."
	case !r.node.CanRunAgent():
		return Failed, "The kubelet is not set up. Fix that, then run this command again."
	case !r.Start && (!isKnown || r.report.Checks.Count(checks.Fail) > 0):
		return Failed, "Fix the failed checks and run this command again, or pass --start to proceed anyway."
	case r.NoStart && !r.isAgentRunning:
		return Configured, "Run `perch setup` to start it."
	case !r.Start && len(changes) > 0 && isCausedBySetup:
		return ChangesPending, "The next sync would change Pods. Update the repository to match this node, or pass --start to apply the changes."
	}
	return "", ""
}

// hasNewSettings reports whether setup changes the agent configuration or the unit.
func (r *runner) hasNewSettings() bool { return len(r.desired.applied)+len(r.node.ForeignDirs) > 0 }

// protectExistingConfig is called if the desired configuration is not written. If the existing one lets an agent run, it
// still forbids an etcd bootstrap, so that a failed setup of a replaced node is as safe as a successful one.
func (r *runner) protectExistingConfig(ctx context.Context) error {
	if r.BootstrapEtcd || config.CheckSourceSet(r.ConfigPath) != nil {
		return nil //nolint:nilerr // Without a repository, no agent runs.
	}
	d, err := r.file.parse()
	if err != nil {
		return err
	}
	if err := r.applySettings(d, newBootstrapSetting(false)); err != nil {
		return err
	}
	if err := r.writeConfig(d); err != nil {
		return err
	}
	if len(d.applied) == 0 || !r.isAgentRunning {
		return nil
	}
	if r.unit == nil || !r.unit.IsActive {
		r.report.Notes = append(r.report.Notes, manualReloadAdvice)
		return nil
	}
	return r.perform(targetService, "reload perch.service", func() error { return r.unit.Reload(ctx) })
}

// writeDesiredConfig creates the age key first, so that the configuration never names a missing file.
func (r *runner) writeDesiredConfig() error {
	if err := r.createAgeKey(); err != nil {
		return err
	}
	if err := r.writeConfig(r.desired); err != nil {
		return err
	}
	r.report.Recipients = r.node.Config.Secrets.ListRecipients()
	return nil
}

func (r *runner) writeConfig(d *document) error {
	if len(d.applied) == 0 {
		return nil
	}
	if !r.DryRun {
		if err := r.file.replace(d.bytes()); err != nil {
			return fmt.Errorf("write agent configuration: %w", err)
		}
	}
	for _, s := range d.applied {
		r.report.Actions = append(r.report.Actions, Action{Target: r.ConfigPath, Change: s.String()})
	}
	return nil
}

// perform runs an action unless this is a dry run, and records it unless it fails.
func (r *runner) perform(target, change string, action func() error) error {
	if !r.DryRun {
		if err := action(); err != nil {
			return err
		}
	}
	r.report.Actions = append(r.report.Actions, Action{Target: target, Change: change})
	return nil
}
