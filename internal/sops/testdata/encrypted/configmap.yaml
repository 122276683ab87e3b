apiVersion: v1
kind: ConfigMap
metadata:
    name: c
data:
    token: ENC[AES256_GCM,data:IzGekZiqnA==,iv:H/K41fLUxZWUK10eYiQp+V34sQe+1ejp08hnas1PPMo=,tag:KniS6U+bt/HyTUo+qRYD3g==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBSN0dRRk5MeGxpSVZ5Z2RF
            T1lTckJoZkdMRldlTkFMY2JRM3dHNjN4dDNNCll3Y2MxQW9URG5NaTBEb3AzcW4r
            L0ZpdENlTVV2aUV0WEMzdTFiZG5LU1UKLS0tIDFnT2YwaFd1eUQ0Vi9wb29VdmQx
            aTUyVkU4QVc0RjhLRWRmZkJuOGw2UjAKWa35XMAL2K51hFiBTVuGfyqA5+wB7RJQ
            CCyqP0beGTOttRrs8w8abB8iFQNrvkZoFhMu3uSJ7OI+6o9kWBUzfQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1lZDI1NTE5IGR1cFl0dyA3WERw
            eXMyTDFOU01zVTgyT0V0a1BxZ21UMTZpcWpOUmdQRHJQU3hoN0JFCkw3d3ZlNjVz
            RVJ3bVpJR3kxLzFKU1d0MDJhdjNGM0t5cENZdzZCN3dGN0UKLS0tIGhuek5HcFRG
            QmQwbjBwbUtsU05CYmhrRTcwUzcybXZIdGVGQ0NJWUVncXMKn2xFlCTkZdUctSkR
            T6+6IrYDU0YocO7M7ondfnuseU+U6DepniEaySHF+sbiqEO3J371BIqb0UJoGRDk
            LmDueQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICM+hquK8Z6H6wm7LPlcrEwCkglMzSQhFQOQ6XxvW+Ot
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1yc2Egejh4d0ZnCmNwcDFIcm5J
            amlqSmZxeGRHS3YzN0hkOGhnRExNMkgvY2tuQmRLMFQyS0dwQkFidDFlb256cTJO
            K1lTMFZTT3IKNVFPUk4zY3BYUkcyam82MlltZ0dVaUhWZExuc0djYTNzSloxM0RN
            M3FCM0Fsd1lIRFlIUHplNnQycVlEN29KRApNZG03M3lOdVk4VXhoL0dKUWRHY2Rr
            NVA3bUZPd2EwR2VjTmJSdjFlWnREQkY4TU5mb2ZDQ1RsV092MFc1ZnhSCmkvbG9l
            ZHIxUGNoT0VaRk5VcEhaanN1ekIvSTVaeXdTTXNHK09LQW52OXBPMG9hUGM0R3cr
            M09iWUNKQ0FDRDQKbUF2RDlvVXpmTFFYUm4yUENqQTcvUW9sUDAzbnoxblNPTkx5
            M0RTSzJ1VU4rTWpiQWRTYWlhSDNKV2tQMDk4VgpxWkNIOGIwWFhyWGFvSFYvTmZZ
            dkVVY0kvSlE3R0xwaWNoQ3FmWm94RElYbTZpbmdzSHU5clFKdTliL1BSWVlZCnZF
            WXlzajJFem1uSzNRdzRVMlNvVjJaQnFuZ0s2OGFsOFFnWXByTWJWOEExVG5tSFRF
            YWpOeE1KbVptQ2d4RWoKUkpGUUVaOVFjd3VTS0dGM1k0QUZhZXJXMzVDQ3M1WVFa
            TE1Ma21FTlRDM3VoNCtXeTRKcUtqb1Rxd0Z6SEpIbwoKLS0tIHI1QkJ4SkVHZXlL
            bkt4QjFQbkhVbER1bTZkczl4NUhNYnpVaU5keW0vMzgKQY5Na6vONg/K8hrUt/tn
            68cNGrpGjdbVbQXL71ttXZHsGzWzMXVDcXNnrE9VAeuZB9+hT6ztm9frgtF/hI3e
            FQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAABgQCPeKxhuD9XdHi/X/mhOmIWmmhNxny+arZ7GgA7VVuoZ01ftWtbux9E2Z1xZnHVygPEY99JSimw/GSAbwXp3GB8yJ9oqOM1s4tw8NVPssyWTyzYOWurIzpF8E/GB6b4d5XrB/jwdN7eaCFwFIclwou438Pt8amAr8s9/RyvhqN/YNka2PA3GFccQ6hsk42ZyNsHghAbghZIfB8mydQr5AObBC/kY1QPPpZpJNixQj/nKv/10sMS90Ium8WpZdqT0wKBrb3Xxhcyum6e4lIR70LrP01dUo0sgz1Hu+qPj8F6q/sGjkvVAdzLoVUPgMlKOVMaDDUGxRcCM/8dnfR4ciWKsy7GjAqAk1oMVmXFZnN3a5PpXpuRRNCszNaAnk2GwKft8CuUw8q/PMGJfeAZZAmTQ3xBtR6ieyQDeHc3wLfPm6o4HxR1RdCajwvujDw4ibxthyrUp7SFyghtHiswZiXXgmDT3Y4FZo31aON/Wqn+APB7RBS/RJTcD0rn3NVml38=
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2026-12-26T12:57:43Z"
    mac: ENC[AES256_GCM,data:DfDmbyx1xo+n/xDja5guqdy8z72cIfbK1SDuLWb9AzstdfDyNBNrNaEYJiRiESLfNgL+DcH8VQkboBl0yw9QFUxVqNOUU2Iu3MhW6Nr943jYM5oRhKIdGw6YeOQEij4vGh3N3AgysHITzKQduvP4H3luJkXWMKc3vEskB2Po4+c=,iv:xGBNeCsURCpaxpiLK7UXvQkma1uyPcjU24ljTV4lrNc=,tag:WQ/03eyU2SbLo3NXnFYi7w==,type:str]
    version: 3.13.1
