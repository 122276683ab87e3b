package etcd

import "strconv"

// quotaOf is how many bytes etcd lets its data have by a value of --quota-backend-bytes: less than 0 is no bound, none or 0 the default
// (server/storage/quota.go). It is 0 where the value is not known here.
func quotaOf(flag string) int64 {
	const byDefault = 2 << 30
	if flag == "" {
		return byDefault
	}
	quota, err := strconv.ParseInt(flag, 0, 64)
	if err == nil && quota == 0 {
		return byDefault
	}
	return quota
}

// full reports whether the database is still near its quota. The alarm NOSPACE stays raised after the quota has grown, until somebody disarms it.
func (m member) full() bool {
	quota := m.status.DbSizeQuota
	return quota == 0 || quota > 0 && m.status.DbSize >= quota/10*9
}
