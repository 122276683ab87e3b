apiVersion: v1
kind: Secret
metadata:
    name: first
stringData:
    token: ENC[AES256_GCM,data:RdBe+sA=,iv:0xDz0iVAdQwHsIopzPnQPU65rLT1r/Ut5lNJXijEniQ=,tag:qqcit3dB44gUuSj0TCZmsg==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBPcmhoemQvVzFzNE9yQnpi
            RkJ6S0F3a2NKL1lhRm9sRkxRY3JHWTZVRWtzCkF5cFZPRDNJSWVyYmlvS29takQv
            ckY4S1BpeGgvbXM3Z00ycEt3VFJjOVUKLS0tIDlEU3c1aGdKNE9RRWt3bmtxLzhn
            VFpxRUVkQTVQZlZzL252NG9BWW5JcFkKKKXfuTlNAmNKVvsO/9cDy7gIL+6Go37y
            TITuJtwK3r90cHvnTZntgdtmxgSr0FCooPyiK5uqOsAYLqgwwlPIAg==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1lZDI1NTE5IGR1cFl0dyAzOUZX
            TU5tNi9mTHpJa0lLd1JrTTE3Q1FyTmdyclMwQ0lnc0tMMXNWS25rClhCTkZLc2I5
            c21XTHZjMjlVdDU4WXNLT3ZMQmxzTXNsemVYL0VuOWthMmsKLS0tIGNIckpJbjJC
            T21CYytvNGFNUHNoSW55RXF0NWFRTE1SRzJEekRMVUdrU00K4ZVNNPLRU8etUB0O
            HlZKIQV2dqND3ZMgNCTFovzjK3Q8g1TkLjiOqNZjjkGJdZN9RcT8aXMfxS96hwVj
            ZdYgWQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICM+hquK8Z6H6wm7LPlcrEwCkglMzSQhFQOQ6XxvW+Ot
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1yc2Egejh4d0ZnCmhQL25ybkk2
            QXdvVzJNWTE5SHdVbzA2d2V0QWtlVWZ6MjdrTktXUnhkMUFhRkY0N2ZydkZtTGt0
            cysra1UzSTAKQkxoMWNaZ2wwREIyTEs1M0o3ajd5ZUNBeHd2UHFRZnBBK1Jzc0VR
            Q0lxTktSdTRYaWVuSlUrOVIrRnlFSFJaOQpwc0dSSkx3YzNTazl4Q000VVJNaDdz
            SytOVXZReG55dDFjS1V2aFRXTVFQaEFSM2dCSnZ4ZVh6MXRyOTJMNHhSCi9tN3Nj
            L0ViWXZjelhRTWtTRWw4U1gzNWlzT1drNldkK20yQ3dvZ3QxQWZWN1NoTExJUmk4
            UjBoQjhaWHZSamoKMm5PRElJTUo2bkNlM1hUamZRT0VkUWJMWFNlVnJKMXBTZlRp
            TldoL2llWE9wN3MyR1FTNHM1MTNlRGpiaUEySQpwWks5TnAvVDdLNnJ2M3U2M2hn
            UmRsNGRFZ2Z5YkN3Z0xiOVVsZDBSdnhNUWY4dS9VUGZNdUcrKzh3bFVlNUtqCkhR
            YmQ4MkNPOFBVZXFiaXBsdkRaaEM1OFdHZHRmSFcwSy9GSjhlVHphcThmTkdkeTRy
            U2xEcS9vOHBibkVRRjQKOGE0RVJKeVRveWc2dmo3R0MzNlV2WkxsWHJYbXQwUnkv
            bjZDeEloWXd4MDBFc2FHY0pva0twRGhMZVZmZWxNSAoKLS0tIGUwRHJHSFhzQUdI
            ZFlHdTdWZTFqR3libU9CNXZpYUtKNW9ISUdoUUpSNkEK0z4wSR6rZLrg/gfp2hqz
            Iv2DR+0n8epU3qW0OlpwvG5jtOn6U8Qm0SN7yTvfcqqOmhgYs3iG3YW7rxQghv1A
            pg==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAABgQCPeKxhuD9XdHi/X/mhOmIWmmhNxny+arZ7GgA7VVuoZ01ftWtbux9E2Z1xZnHVygPEY99JSimw/GSAbwXp3GB8yJ9oqOM1s4tw8NVPssyWTyzYOWurIzpF8E/GB6b4d5XrB/jwdN7eaCFwFIclwou438Pt8amAr8s9/RyvhqN/YNka2PA3GFccQ6hsk42ZyNsHghAbghZIfB8mydQr5AObBC/kY1QPPpZpJNixQj/nKv/10sMS90Ium8WpZdqT0wKBrb3Xxhcyum6e4lIR70LrP01dUo0sgz1Hu+qPj8F6q/sGjkvVAdzLoVUPgMlKOVMaDDUGxRcCM/8dnfR4ciWKsy7GjAqAk1oMVmXFZnN3a5PpXpuRRNCszNaAnk2GwKft8CuUw8q/PMGJfeAZZAmTQ3xBtR6ieyQDeHc3wLfPm6o4HxR1RdCajwvujDw4ibxthyrUp7SFyghtHiswZiXXgmDT3Y4FZo31aON/Wqn+APB7RBS/RJTcD0rn3NVml38=
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2026-12-26T12:57:42Z"
    mac: ENC[AES256_GCM,data:P8kum8THvZUOI8vf7PTK6Sv//owcRNuejlIltVHRKohqsxdNReMuoOzRnKyUFJkbB4oOjk1pxXU/YWjWt3K29BfHPQ4bJQJJFsEVOsuLHFlFuo4sHzPtVvGZ8KZ370+LYN7bzDrCpc9cMSRkFwuEC0kQgWUD+ja/SugRYh6R2c4=,iv:r2pqOZ1vI/gUX0gSGCdAsiQb5PrsWE3yB1xx1n4CJHU=,tag:aEmdN4IQhXWomARKJ3Tn8g==,type:str]
    version: 3.13.1
---
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBPcmhoemQvVzFzNE9yQnpi
            RkJ6S0F3a2NKL1lhRm9sRkxRY3JHWTZVRWtzCkF5cFZPRDNJSWVyYmlvS29takQv
            ckY4S1BpeGgvbXM3Z00ycEt3VFJjOVUKLS0tIDlEU3c1aGdKNE9RRWt3bmtxLzhn
            VFpxRUVkQTVQZlZzL252NG9BWW5JcFkKKKXfuTlNAmNKVvsO/9cDy7gIL+6Go37y
            TITuJtwK3r90cHvnTZntgdtmxgSr0FCooPyiK5uqOsAYLqgwwlPIAg==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1lZDI1NTE5IGR1cFl0dyAzOUZX
            TU5tNi9mTHpJa0lLd1JrTTE3Q1FyTmdyclMwQ0lnc0tMMXNWS25rClhCTkZLc2I5
            c21XTHZjMjlVdDU4WXNLT3ZMQmxzTXNsemVYL0VuOWthMmsKLS0tIGNIckpJbjJC
            T21CYytvNGFNUHNoSW55RXF0NWFRTE1SRzJEekRMVUdrU00K4ZVNNPLRU8etUB0O
            HlZKIQV2dqND3ZMgNCTFovzjK3Q8g1TkLjiOqNZjjkGJdZN9RcT8aXMfxS96hwVj
            ZdYgWQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICM+hquK8Z6H6wm7LPlcrEwCkglMzSQhFQOQ6XxvW+Ot
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1yc2Egejh4d0ZnCmhQL25ybkk2
            QXdvVzJNWTE5SHdVbzA2d2V0QWtlVWZ6MjdrTktXUnhkMUFhRkY0N2ZydkZtTGt0
            cysra1UzSTAKQkxoMWNaZ2wwREIyTEs1M0o3ajd5ZUNBeHd2UHFRZnBBK1Jzc0VR
            Q0lxTktSdTRYaWVuSlUrOVIrRnlFSFJaOQpwc0dSSkx3YzNTazl4Q000VVJNaDdz
            SytOVXZReG55dDFjS1V2aFRXTVFQaEFSM2dCSnZ4ZVh6MXRyOTJMNHhSCi9tN3Nj
            L0ViWXZjelhRTWtTRWw4U1gzNWlzT1drNldkK20yQ3dvZ3QxQWZWN1NoTExJUmk4
            UjBoQjhaWHZSamoKMm5PRElJTUo2bkNlM1hUamZRT0VkUWJMWFNlVnJKMXBTZlRp
            TldoL2llWE9wN3MyR1FTNHM1MTNlRGpiaUEySQpwWks5TnAvVDdLNnJ2M3U2M2hn
            UmRsNGRFZ2Z5YkN3Z0xiOVVsZDBSdnhNUWY4dS9VUGZNdUcrKzh3bFVlNUtqCkhR
            YmQ4MkNPOFBVZXFiaXBsdkRaaEM1OFdHZHRmSFcwSy9GSjhlVHphcThmTkdkeTRy
            U2xEcS9vOHBibkVRRjQKOGE0RVJKeVRveWc2dmo3R0MzNlV2WkxsWHJYbXQwUnkv
            bjZDeEloWXd4MDBFc2FHY0pva0twRGhMZVZmZWxNSAoKLS0tIGUwRHJHSFhzQUdI
            ZFlHdTdWZTFqR3libU9CNXZpYUtKNW9ISUdoUUpSNkEK0z4wSR6rZLrg/gfp2hqz
            Iv2DR+0n8epU3qW0OlpwvG5jtOn6U8Qm0SN7yTvfcqqOmhgYs3iG3YW7rxQghv1A
            pg==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAABgQCPeKxhuD9XdHi/X/mhOmIWmmhNxny+arZ7GgA7VVuoZ01ftWtbux9E2Z1xZnHVygPEY99JSimw/GSAbwXp3GB8yJ9oqOM1s4tw8NVPssyWTyzYOWurIzpF8E/GB6b4d5XrB/jwdN7eaCFwFIclwou438Pt8amAr8s9/RyvhqN/YNka2PA3GFccQ6hsk42ZyNsHghAbghZIfB8mydQr5AObBC/kY1QPPpZpJNixQj/nKv/10sMS90Ium8WpZdqT0wKBrb3Xxhcyum6e4lIR70LrP01dUo0sgz1Hu+qPj8F6q/sGjkvVAdzLoVUPgMlKOVMaDDUGxRcCM/8dnfR4ciWKsy7GjAqAk1oMVmXFZnN3a5PpXpuRRNCszNaAnk2GwKft8CuUw8q/PMGJfeAZZAmTQ3xBtR6ieyQDeHc3wLfPm6o4HxR1RdCajwvujDw4ibxthyrUp7SFyghtHiswZiXXgmDT3Y4FZo31aON/Wqn+APB7RBS/RJTcD0rn3NVml38=
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2026-12-26T12:57:42Z"
    mac: ENC[AES256_GCM,data:P8kum8THvZUOI8vf7PTK6Sv//owcRNuejlIltVHRKohqsxdNReMuoOzRnKyUFJkbB4oOjk1pxXU/YWjWt3K29BfHPQ4bJQJJFsEVOsuLHFlFuo4sHzPtVvGZ8KZ370+LYN7bzDrCpc9cMSRkFwuEC0kQgWUD+ja/SugRYh6R2c4=,iv:r2pqOZ1vI/gUX0gSGCdAsiQb5PrsWE3yB1xx1n4CJHU=,tag:aEmdN4IQhXWomARKJ3Tn8g==,type:str]
    version: 3.13.1
---
apiVersion: v1
kind: Pod
metadata:
    name: p
spec:
    containers:
        - name: p
          image: i
          args:
            - "yes"
            - "2026-12-23"
            - |
              a
               b
          volumeMounts:
            - name: s
              mountPath: /s
    volumes:
        - name: s
          secret:
            secretName: s
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBPcmhoemQvVzFzNE9yQnpi
            RkJ6S0F3a2NKL1lhRm9sRkxRY3JHWTZVRWtzCkF5cFZPRDNJSWVyYmlvS29takQv
            ckY4S1BpeGgvbXM3Z00ycEt3VFJjOVUKLS0tIDlEU3c1aGdKNE9RRWt3bmtxLzhn
            VFpxRUVkQTVQZlZzL252NG9BWW5JcFkKKKXfuTlNAmNKVvsO/9cDy7gIL+6Go37y
            TITuJtwK3r90cHvnTZntgdtmxgSr0FCooPyiK5uqOsAYLqgwwlPIAg==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1lZDI1NTE5IGR1cFl0dyAzOUZX
            TU5tNi9mTHpJa0lLd1JrTTE3Q1FyTmdyclMwQ0lnc0tMMXNWS25rClhCTkZLc2I5
            c21XTHZjMjlVdDU4WXNLT3ZMQmxzTXNsemVYL0VuOWthMmsKLS0tIGNIckpJbjJC
            T21CYytvNGFNUHNoSW55RXF0NWFRTE1SRzJEekRMVUdrU00K4ZVNNPLRU8etUB0O
            HlZKIQV2dqND3ZMgNCTFovzjK3Q8g1TkLjiOqNZjjkGJdZN9RcT8aXMfxS96hwVj
            ZdYgWQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICM+hquK8Z6H6wm7LPlcrEwCkglMzSQhFQOQ6XxvW+Ot
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1yc2Egejh4d0ZnCmhQL25ybkk2
            QXdvVzJNWTE5SHdVbzA2d2V0QWtlVWZ6MjdrTktXUnhkMUFhRkY0N2ZydkZtTGt0
            cysra1UzSTAKQkxoMWNaZ2wwREIyTEs1M0o3ajd5ZUNBeHd2UHFRZnBBK1Jzc0VR
            Q0lxTktSdTRYaWVuSlUrOVIrRnlFSFJaOQpwc0dSSkx3YzNTazl4Q000VVJNaDdz
            SytOVXZReG55dDFjS1V2aFRXTVFQaEFSM2dCSnZ4ZVh6MXRyOTJMNHhSCi9tN3Nj
            L0ViWXZjelhRTWtTRWw4U1gzNWlzT1drNldkK20yQ3dvZ3QxQWZWN1NoTExJUmk4
            UjBoQjhaWHZSamoKMm5PRElJTUo2bkNlM1hUamZRT0VkUWJMWFNlVnJKMXBTZlRp
            TldoL2llWE9wN3MyR1FTNHM1MTNlRGpiaUEySQpwWks5TnAvVDdLNnJ2M3U2M2hn
            UmRsNGRFZ2Z5YkN3Z0xiOVVsZDBSdnhNUWY4dS9VUGZNdUcrKzh3bFVlNUtqCkhR
            YmQ4MkNPOFBVZXFiaXBsdkRaaEM1OFdHZHRmSFcwSy9GSjhlVHphcThmTkdkeTRy
            U2xEcS9vOHBibkVRRjQKOGE0RVJKeVRveWc2dmo3R0MzNlV2WkxsWHJYbXQwUnkv
            bjZDeEloWXd4MDBFc2FHY0pva0twRGhMZVZmZWxNSAoKLS0tIGUwRHJHSFhzQUdI
            ZFlHdTdWZTFqR3libU9CNXZpYUtKNW9ISUdoUUpSNkEK0z4wSR6rZLrg/gfp2hqz
            Iv2DR+0n8epU3qW0OlpwvG5jtOn6U8Qm0SN7yTvfcqqOmhgYs3iG3YW7rxQghv1A
            pg==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAABgQCPeKxhuD9XdHi/X/mhOmIWmmhNxny+arZ7GgA7VVuoZ01ftWtbux9E2Z1xZnHVygPEY99JSimw/GSAbwXp3GB8yJ9oqOM1s4tw8NVPssyWTyzYOWurIzpF8E/GB6b4d5XrB/jwdN7eaCFwFIclwou438Pt8amAr8s9/RyvhqN/YNka2PA3GFccQ6hsk42ZyNsHghAbghZIfB8mydQr5AObBC/kY1QPPpZpJNixQj/nKv/10sMS90Ium8WpZdqT0wKBrb3Xxhcyum6e4lIR70LrP01dUo0sgz1Hu+qPj8F6q/sGjkvVAdzLoVUPgMlKOVMaDDUGxRcCM/8dnfR4ciWKsy7GjAqAk1oMVmXFZnN3a5PpXpuRRNCszNaAnk2GwKft8CuUw8q/PMGJfeAZZAmTQ3xBtR6ieyQDeHc3wLfPm6o4HxR1RdCajwvujDw4ibxthyrUp7SFyghtHiswZiXXgmDT3Y4FZo31aON/Wqn+APB7RBS/RJTcD0rn3NVml38=
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2026-12-26T12:57:42Z"
    mac: ENC[AES256_GCM,data:P8kum8THvZUOI8vf7PTK6Sv//owcRNuejlIltVHRKohqsxdNReMuoOzRnKyUFJkbB4oOjk1pxXU/YWjWt3K29BfHPQ4bJQJJFsEVOsuLHFlFuo4sHzPtVvGZ8KZ370+LYN7bzDrCpc9cMSRkFwuEC0kQgWUD+ja/SugRYh6R2c4=,iv:r2pqOZ1vI/gUX0gSGCdAsiQb5PrsWE3yB1xx1n4CJHU=,tag:aEmdN4IQhXWomARKJ3Tn8g==,type:str]
    version: 3.13.1
---
apiVersion: v1
kind: Secret
metadata:
    name: s
stringData:
    token: ENC[AES256_GCM,data:mAB6A70CEQ==,iv:PJylpEfuT0YQzKmYMXzTVRetRmzhnkW/YqkB14Ue4xo=,tag:lbCDXlDIepVOi4nkXOCq2A==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBPcmhoemQvVzFzNE9yQnpi
            RkJ6S0F3a2NKL1lhRm9sRkxRY3JHWTZVRWtzCkF5cFZPRDNJSWVyYmlvS29takQv
            ckY4S1BpeGgvbXM3Z00ycEt3VFJjOVUKLS0tIDlEU3c1aGdKNE9RRWt3bmtxLzhn
            VFpxRUVkQTVQZlZzL252NG9BWW5JcFkKKKXfuTlNAmNKVvsO/9cDy7gIL+6Go37y
            TITuJtwK3r90cHvnTZntgdtmxgSr0FCooPyiK5uqOsAYLqgwwlPIAg==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1lZDI1NTE5IGR1cFl0dyAzOUZX
            TU5tNi9mTHpJa0lLd1JrTTE3Q1FyTmdyclMwQ0lnc0tMMXNWS25rClhCTkZLc2I5
            c21XTHZjMjlVdDU4WXNLT3ZMQmxzTXNsemVYL0VuOWthMmsKLS0tIGNIckpJbjJC
            T21CYytvNGFNUHNoSW55RXF0NWFRTE1SRzJEekRMVUdrU00K4ZVNNPLRU8etUB0O
            HlZKIQV2dqND3ZMgNCTFovzjK3Q8g1TkLjiOqNZjjkGJdZN9RcT8aXMfxS96hwVj
            ZdYgWQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICM+hquK8Z6H6wm7LPlcrEwCkglMzSQhFQOQ6XxvW+Ot
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1yc2Egejh4d0ZnCmhQL25ybkk2
            QXdvVzJNWTE5SHdVbzA2d2V0QWtlVWZ6MjdrTktXUnhkMUFhRkY0N2ZydkZtTGt0
            cysra1UzSTAKQkxoMWNaZ2wwREIyTEs1M0o3ajd5ZUNBeHd2UHFRZnBBK1Jzc0VR
            Q0lxTktSdTRYaWVuSlUrOVIrRnlFSFJaOQpwc0dSSkx3YzNTazl4Q000VVJNaDdz
            SytOVXZReG55dDFjS1V2aFRXTVFQaEFSM2dCSnZ4ZVh6MXRyOTJMNHhSCi9tN3Nj
            L0ViWXZjelhRTWtTRWw4U1gzNWlzT1drNldkK20yQ3dvZ3QxQWZWN1NoTExJUmk4
            UjBoQjhaWHZSamoKMm5PRElJTUo2bkNlM1hUamZRT0VkUWJMWFNlVnJKMXBTZlRp
            TldoL2llWE9wN3MyR1FTNHM1MTNlRGpiaUEySQpwWks5TnAvVDdLNnJ2M3U2M2hn
            UmRsNGRFZ2Z5YkN3Z0xiOVVsZDBSdnhNUWY4dS9VUGZNdUcrKzh3bFVlNUtqCkhR
            YmQ4MkNPOFBVZXFiaXBsdkRaaEM1OFdHZHRmSFcwSy9GSjhlVHphcThmTkdkeTRy
            U2xEcS9vOHBibkVRRjQKOGE0RVJKeVRveWc2dmo3R0MzNlV2WkxsWHJYbXQwUnkv
            bjZDeEloWXd4MDBFc2FHY0pva0twRGhMZVZmZWxNSAoKLS0tIGUwRHJHSFhzQUdI
            ZFlHdTdWZTFqR3libU9CNXZpYUtKNW9ISUdoUUpSNkEK0z4wSR6rZLrg/gfp2hqz
            Iv2DR+0n8epU3qW0OlpwvG5jtOn6U8Qm0SN7yTvfcqqOmhgYs3iG3YW7rxQghv1A
            pg==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAABgQCPeKxhuD9XdHi/X/mhOmIWmmhNxny+arZ7GgA7VVuoZ01ftWtbux9E2Z1xZnHVygPEY99JSimw/GSAbwXp3GB8yJ9oqOM1s4tw8NVPssyWTyzYOWurIzpF8E/GB6b4d5XrB/jwdN7eaCFwFIclwou438Pt8amAr8s9/RyvhqN/YNka2PA3GFccQ6hsk42ZyNsHghAbghZIfB8mydQr5AObBC/kY1QPPpZpJNixQj/nKv/10sMS90Ium8WpZdqT0wKBrb3Xxhcyum6e4lIR70LrP01dUo0sgz1Hu+qPj8F6q/sGjkvVAdzLoVUPgMlKOVMaDDUGxRcCM/8dnfR4ciWKsy7GjAqAk1oMVmXFZnN3a5PpXpuRRNCszNaAnk2GwKft8CuUw8q/PMGJfeAZZAmTQ3xBtR6ieyQDeHc3wLfPm6o4HxR1RdCajwvujDw4ibxthyrUp7SFyghtHiswZiXXgmDT3Y4FZo31aON/Wqn+APB7RBS/RJTcD0rn3NVml38=
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2026-12-26T12:57:42Z"
    mac: ENC[AES256_GCM,data:P8kum8THvZUOI8vf7PTK6Sv//owcRNuejlIltVHRKohqsxdNReMuoOzRnKyUFJkbB4oOjk1pxXU/YWjWt3K29BfHPQ4bJQJJFsEVOsuLHFlFuo4sHzPtVvGZ8KZ370+LYN7bzDrCpc9cMSRkFwuEC0kQgWUD+ja/SugRYh6R2c4=,iv:r2pqOZ1vI/gUX0gSGCdAsiQb5PrsWE3yB1xx1n4CJHU=,tag:aEmdN4IQhXWomARKJ3Tn8g==,type:str]
    version: 3.13.1
