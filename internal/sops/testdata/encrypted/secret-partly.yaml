apiVersion: v1
kind: Secret
metadata:
    name: s
    namespace: default
data:
    #ENC[AES256_GCM,data:t6P/RUmPqPipMQ==,iv:nMlueAR1fzx5IyF4r47g2yUGtBPIugxr4JrtY6oHYiY=,tag:9rr6SKTBzA4Js9U9uyAnMQ==,type:comment]
    blob: ENC[AES256_GCM,data:m0+GGVASp+VWBw==,iv:NrtMXOKPCORV1bnihggKw0nSY4US3YU7h74+6Z+qUlk=,tag:TQpSvWW1kzF+CjPdPDxnHw==,type:str]
    token: ENC[AES256_GCM,data:Br+hJX67XwI9Y9F6KwOLnA==,iv:qEOFKl5tYqLoskynXsxYjHKXmx89zrPVM8ZllTO69NA=,tag:MzNIGdOfru20AxabwdGLyA==,type:str]
stringData:
    token: hunter2
    tls.key: |
        one
        two
    empty: ""
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSA4d25xQ1UwakZhalZyRTg3
            Z2t3WDJWclNXdlVRaWtSaSt4U3dqSzkvWHg0CmVacDN4YllLd2p0bzF6WG54Z3dT
            cGE0QTM3VzFhaENiRlljNFkyZ2lWN3MKLS0tIHpwa3RBR1lyVlg4YXlvbUdMWFIy
            M1JsTjdMalEySkZVWS9Ick90THBrV3MK8jnZ2xL+TY2CPqUYE88eBGGtOKZvVs/6
            qAcaGhLLjfmnr1kh8LTbnt8FPNUc5Cek6eP5fTSlf2iCpYBdrCeTEA==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1lZDI1NTE5IGR1cFl0dyB5ZEhV
            Z3l0S0ZSOG9Jb0dNZTR4ZGJEK2VLWnptMGJqNEpkM0tXNHhmbldRCm5zL0Q0WUJ6
            VkF3RittTC9DMUxtWFo1cDF3RTJOYlF5WFhMUUZtdTQ3REUKLS0tIFdabTZhOWE4
            bGxMK0FCald0aHZlZldlZjI0MlVGRmNxYnBXak9wR0pTaUkKaA7YOftn1upvlPmh
            bzNb6biRwWDKe/bsLqMkBA9dXfa801yIfOhyVHMnBe2KYcaY8a6AdwIuIHjPZ8gB
            kVKCGA==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICM+hquK8Z6H6wm7LPlcrEwCkglMzSQhFQOQ6XxvW+Ot
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1yc2Egejh4d0ZnCk9HNy91eFR3
            VlNZcTlVUXVNS3V0MUUvRTlYakUreCsxcURGM2FNU3E3eHM5WjZkWnh1ek1OYW9o
            MnJ1bGJqaEUKS2xVQ3R4WDJzTHc5UjJVelEyeGFjUGtNQTZQcEt6TmdOMk00VlJh
            YnpDRFc4OTNoUGRSTkc3U3NUY3kyYmp0TQpFN1I5TVpiSU4xRVgza3Y0NTlzWFNP
            K1pmQUVNT0NOUE9sQm9lcUJGdy9qbWNYclAvTjkzSWlDa1ZoblBBZXNWCklJdllV
            RklIRzZmT3J3VW0reDdMeGV0ZUgvMGZxNkZzRW52ZkdGOC85elhscC9nNG9tWUtx
            TnN6QVJmZ1JOWmwKeE94VDlVVGlrcXk4LzZzNU5SYUNhSkNRZXVwNWN5TmduNmh4
            Y1N5U09FUVAwUkdlS3VzOTE2VlZiVU5pVkpmegozeEh3T2JYYmZKWXlRVitkZktt
            eWdIVUg1M2tRaWtHb1NsZXptaDhmMXZ2SVdPSUFIMTVyK2RoYWtLSDV0VGV2Ckli
            NDIyQkFydUxJUFZsTy80QW1DMVg4ZW9BU1N4b0huK1VlY01ySms4ZGd3czJVQ0hs
            ZTRPQmlzbE5VWDlFdGoKS3BTenRXQTdTVjRZRWlMZFNtNkZYL2IxK1Yrb290RmUy
            bVNreXk0dzZJb1NyUUduQ09MbTZ2Q0NLeU94SWZNcQoKLS0tIHFlaXY3SFhxMm95
            QW5wdVMwdE04dzYwODZhVzlwU3I0YXgrQlRZMDdwVlUKTTb/E9iFfPRU6YXT55Fx
            KhSL9xR+oZpp8trW/L2Ofa5upppeCVA1wZbQ6uk4RoJrDDz2z/Aj8/TePIOEgUZ2
            zg==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAABgQCPeKxhuD9XdHi/X/mhOmIWmmhNxny+arZ7GgA7VVuoZ01ftWtbux9E2Z1xZnHVygPEY99JSimw/GSAbwXp3GB8yJ9oqOM1s4tw8NVPssyWTyzYOWurIzpF8E/GB6b4d5XrB/jwdN7eaCFwFIclwou438Pt8amAr8s9/RyvhqN/YNka2PA3GFccQ6hsk42ZyNsHghAbghZIfB8mydQr5AObBC/kY1QPPpZpJNixQj/nKv/10sMS90Ium8WpZdqT0wKBrb3Xxhcyum6e4lIR70LrP01dUo0sgz1Hu+qPj8F6q/sGjkvVAdzLoVUPgMlKOVMaDDUGxRcCM/8dnfR4ciWKsy7GjAqAk1oMVmXFZnN3a5PpXpuRRNCszNaAnk2GwKft8CuUw8q/PMGJfeAZZAmTQ3xBtR6ieyQDeHc3wLfPm6o4HxR1RdCajwvujDw4ibxthyrUp7SFyghtHiswZiXXgmDT3Y4FZo31aON/Wqn+APB7RBS/RJTcD0rn3NVml38=
    encrypted_regex: ^data$
    lastmodified: "2026-12-26T12:57:39Z"
    mac: ENC[AES256_GCM,data:jbgEO6gLz/EyQoeT+pGTGUpGhLHc0ITZmn2HmCPiXxCOrufQbHn/bH5HAMl6Pl/9rQI0JErLzuF7tsTl3qxcBnBSQqzJsTvq7U6bqHs4V4msf43N84YFg5EsqhTTVuUcR5gXG71mCP21I87fT5pyCFAVFDU+omfJxPcLO8jKqRY=,iv:nFZ72TiusUuyWQhIDFh7N25VvR9I2VHYLpg9jeiQ9F8=,tag:RTs8JwXkwnuiyimSSNoYaw==,type:str]
    version: 3.13.1
