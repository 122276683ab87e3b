package etcd

import "strconv"

// parseQuota returns the database size limit for a value of --quota-backend-bytes. A negative value means no limit, and
// an empty value or 0 selects the default (server/storage/quota.go). It returns 0 if the value cannot be parsed.
func parseQuota(flag string) int64 {
	const defaultQuotaBytes = 2 << 30
	if flag == "" {
		return defaultQuotaBytes
	}
	quota, err := strconv.ParseInt(flag, 0, 64)
	if err == nil && quota == 0 {
		return defaultQuotaBytes
	}
	return quota
}

// isNearQuota reports whether the database is still near its quota. The NOSPACE alarm stays active after the quota is
// raised, until an operator disarms it.
func (m member) isNearQuota() bool {
	quota := m.status.DbSizeQuota
	return quota == 0 || (quota > 0 && m.status.DbSize >= quota/10*9)
}
