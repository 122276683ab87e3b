package podcheck

import (
	"strings"

	apivalidation "k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apimachinery/pkg/util/version"
	podutil "k8s.io/kubernetes/pkg/api/pod"
	"k8s.io/kubernetes/pkg/apis/core"
	"k8s.io/kubernetes/pkg/apis/core/pods"
	"k8s.io/kubernetes/pkg/apis/core/validation"
)

// Before Kubernetes 1.35, a kubelet validates static Pods with empty PodValidationOptions (pkg/kubelet/config/common.go).
// It therefore rejects everything that an option allows, regardless of its feature gates, even if the API server of the
// same version accepts it. The rules in this file come from pkg/apis/core/validation/validation.go of 1.31 to 1.34.

func isBefore(v *version.Version, minor uint) bool { return v.LessThan(version.MajorMinor(1, minor)) }

// validationOptions returns the options that make the current validation behave like that of a kubelet version. A nil
// version selects the latest.
func validationOptions(pod *core.Pod, v *version.Version) validation.PodValidationOptions {
	if v == nil || !isBefore(v, 35) {
		return podutil.GetValidationOptionsFromPodSpecAndMeta(&pod.Spec, nil, &pod.ObjectMeta, nil)
	}
	// Before 1.34, matchLabelKeys is validated without an option.
	return validation.PodValidationOptions{AllowMatchLabelKeysInPodTopologySpread: isBefore(v, 34)}
}

// validateRemovedRules applies the rules of a kubelet that the current validation no longer contains.
func (k Kubelet) validateRemovedRules(pod *core.Pod, v *version.Version) (errs field.ErrorList) {
	if !isBefore(v, 35) {
		return nil
	}
	spec := field.NewPath("spec")
	errs = validateStrictDNSSearches(pod.Spec.DNSConfig, spec.Child("dnsConfig", "searches"))
	pods.VisitContainersWithPath(&pod.Spec, spec, func(container *core.Container, path *field.Path) bool {
		errs = append(errs, validateNonZeroSleep(container.Lifecycle, path.Child("lifecycle"))...)
		if isBefore(v, 33) {
			errs = append(errs, forbidImageSubPaths(container, pod.Spec.Volumes, path)...)
		}
		if isBefore(v, 32) {
			errs = append(errs, forbidHostIPsInEnv(container, path)...)
		}
		return true
	})
	if isBefore(v, 32) {
		errs = append(errs, forbidImageVolumes(pod.Spec.Volumes, spec.Child("volumes"))...)
	}
	// The gate is locked since 1.33. Without it, the Pod fails admission (pkg/kubelet/lifecycle/predicate.go).
	if isEnabled, isSet := k.Features["SidecarContainers"]; isSet && !isEnabled && isBefore(v, 33) {
		for i, container := range pod.Spec.InitContainers {
			if container.RestartPolicy != nil {
				errs = append(errs, field.Forbidden(spec.Child("initContainers").Index(i).Child("restartPolicy"), "the feature gate SidecarContainers is disabled"))
			}
		}
	}
	return errs
}

// validateStrictDNSSearches rejects "." and underscores in search domains (AllowRelaxedDNSSearchValidation).
func validateStrictDNSSearches(config *core.PodDNSConfig, path *field.Path) (errs field.ErrorList) {
	if config == nil {
		return nil
	}
	for i, search := range config.Searches {
		if len(apivalidation.IsDNS1123Subdomain(strings.TrimSuffix(search, "."))) > 0 {
			errs = append(errs, field.Invalid(path.Index(i), search, "must be an RFC 1123 subdomain in a static Pod before Kubernetes 1.35"))
		}
	}
	return errs
}

// validateNonZeroSleep rejects sleep actions of zero seconds (AllowPodLifecycleSleepActionZeroValue).
func validateNonZeroSleep(lifecycle *core.Lifecycle, path *field.Path) (errs field.ErrorList) {
	if lifecycle == nil {
		return nil
	}
	for name, handler := range map[string]*core.LifecycleHandler{"postStart": lifecycle.PostStart, "preStop": lifecycle.PreStop} {
		if handler != nil && handler.Sleep != nil && handler.Sleep.Seconds == 0 {
			errs = append(errs, field.Invalid(path.Child(name, "sleep"), 0, "must be greater than 0 in a static Pod before Kubernetes 1.35"))
		}
	}
	return errs
}

// forbidImageSubPaths rejects mounts of a part of an image volume.
func forbidImageSubPaths(container *core.Container, volumes []core.Volume, path *field.Path) (errs field.ErrorList) {
	isImage := map[string]bool{}
	for _, volume := range volumes {
		isImage[volume.Name] = volume.Image != nil
	}
	for i, mount := range container.VolumeMounts {
		if isImage[mount.Name] && (mount.SubPath != "" || mount.SubPathExpr != "") {
			errs = append(errs, field.Forbidden(path.Child("volumeMounts").Index(i), "image volumes do not support subPath or subPathExpr before Kubernetes 1.33"))
		}
	}
	return errs
}

// forbidHostIPsInEnv rejects status.hostIPs (AllowHostIPsField). Downward API volumes reject it in every version.
func forbidHostIPsInEnv(container *core.Container, path *field.Path) (errs field.ErrorList) {
	for i, env := range container.Env {
		if env.ValueFrom != nil && env.ValueFrom.FieldRef != nil && env.ValueFrom.FieldRef.FieldPath == "status.hostIPs" {
			errs = append(errs, field.Forbidden(path.Child("env").Index(i).Child("valueFrom", "fieldRef"), "a static Pod cannot use status.hostIPs before Kubernetes 1.32"))
		}
	}
	return errs
}

// forbidImageVolumes rejects image volumes (AllowImageVolumeSource).
func forbidImageVolumes(volumes []core.Volume, path *field.Path) (errs field.ErrorList) {
	for i, volume := range volumes {
		if volume.Image != nil {
			errs = append(errs, field.Forbidden(path.Index(i).Child("image"), "a static Pod cannot use image volumes before Kubernetes 1.32"))
		}
	}
	return errs
}
