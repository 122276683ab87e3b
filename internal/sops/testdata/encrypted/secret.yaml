apiVersion: v1
kind: Secret
metadata:
    name: s
    namespace: default
data:
    #ENC[AES256_GCM,data:5H2yoYBbXkStnw==,iv:F8IVcl42H38YvhRIkn/vMMn7K97wq4xtPDLZhQbamFo=,tag:LIoy7laoQQqzM/Y27z5Yew==,type:comment]
    blob: ENC[AES256_GCM,data:yPwAbMw+3oZgIw==,iv:J/LdqdtYDKc2kILveT2XwmqjXCHXUOTbTSWnJCqvJVU=,tag:ZSxHaxnBFR9DaEjIVkn5og==,type:str]
    token: ENC[AES256_GCM,data:Zoh2MwjV3o9c2kh34N6NDg==,iv:0ghuyr4iz3uM6CGQTkAGbV5rteCkq16zWMxZLV84X6Y=,tag:w/GtbASC5lh05Cr3wNmdsw==,type:str]
stringData:
    token: ENC[AES256_GCM,data:ML/3dE9YcA==,iv:dUm5020bSYtb83x+ZvBYAuE0mOUicJRFm8WyNMqJjYk=,tag:3yeQE5FgCgOdUNf7R6rpMg==,type:str]
    tls.key: ENC[AES256_GCM,data:uRlcVvHBhz8=,iv:CvHuCxNgmea0IVwouv+L3RlcT48z5SBhN10envAC6+0=,tag:Nis+Dq6F3gJtyNnzkuY12w==,type:str]
    empty: ""
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBOZnBzSEpSaVVhSFg4S0g2
            eEhKWm5zamNPUWhsQVUxYitmMHFCend6b1VBCnJjTGI4endhVDlDMUlGejJpek9R
            WlhKOWx4YzAwbHh3RXlCdHR1NnJUMHMKLS0tIEZac0p6OENrUmZsZkpseXl5ekQ2
            RHlKc1VzMkh2K3NpVTc0a0VwNnZoNHMKodOA/DiLp+bht3VLcW4rkowKHIQS8aC7
            sOef6veuQQXQhXgpv4Eqc1vjguBFHC4e919AtWKwxzmon4/xhygARQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1lZDI1NTE5IGR1cFl0dyBzRDEx
            U0JxNkFXSi9nNmZWS0tzVUlpaEdIRng0MzRhRVVXZktDVTR2T0hNCjUwZDg5b0Uy
            RHVDbmFGVnlrNEJ2dFFPRFhvV1BIdE9ZZkxYVHNNc0RoWlEKLS0tIGFydGhiblJm
            eWN2cDlRSlYyZ2xpUWtWVWlqYkZpcmVIeDhEZlhua3RqcHcKwW2x3+vKdbgS/Nts
            kl12qLSDg+RxcbHYGoYW35Z3L6Ghi7fdkjXgFqxRVxXAEVDAVEP7TknsnbDFL6kF
            oCTAzQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICM+hquK8Z6H6wm7LPlcrEwCkglMzSQhFQOQ6XxvW+Ot
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1yc2Egejh4d0ZnCmM5Y3NubWhq
            cVJ0UlkvT2NuZDhHZndwb0JHRkt6cjFOYlNieFNuTzA4RUZWY3lWUGxSc3NyR0wy
            WnZGNC9FSUkKa0RWa2NPUnB5ZmdKZE5keFFNek5heFZta1Q0OEJmNXdESGxFRU1Y
            NDlSVExYbHRlemVDdDdKczVZQjlINUE2UApnNERheVlBdFVWVkx0WGpaK1h2dzZN
            L3oyZmxuSUorWUMrZ1EyUTk1UmFabE54aWlwRSttOVRTeEE2SjVKdXZJCmJHS0dv
            a2daRW8rU3p4bERPWTdyMmpqSklNSFM1Q0JCbFJSb2pXN29GbDRHOXBhZmlVMVhO
            WCtoS1Y4TEdBSzMKM3liTjZ2YkR5czVpUXJwOVdId1JzRUtkeDcxUGQwSUxkNzlU
            RzdaUm9GVmJxS1NZMlpWMVFHZmRuWWgyd1lRVwpKUDJ2SFBtTU4wZmNjQysvVUxB
            Sy8wa0QrbTBqOEVucWdUTm1rNUV2eGhkY2FLbXd1eFVxYVA4ZXhBcXZpRDNtCng0
            UGZIV2hRSW5yNjJiOTdiUzU2TldCVXpwVjJMZU9sOUd1Sm51MUtPT2k0YVpLbWVs
            Q05HUTdUQzFoUGJDSDgKQ1NKMTh1WG5FV05tVlBBU2Z4emdFc0wwTmtDaUZ1Zll5
            TFh4ZHRCbVQweDBwcWl1NmhXM1ArQ1J4RWlCUVE1SAoKLS0tIGJJWHRMQmwzMHVB
            RDkvMS9YZDBodlVBWHh2S1lhZXpaeVJaR3JBNlI0V0EK8dc5vVv9PMeikQMWPTmP
            q0ve4EddQCzNgT3JglrhlbrsI/eI93LnnlDtfiY/aZsh94Vw1UJc5dXmNBVKKGTR
            Jw==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAABgQCPeKxhuD9XdHi/X/mhOmIWmmhNxny+arZ7GgA7VVuoZ01ftWtbux9E2Z1xZnHVygPEY99JSimw/GSAbwXp3GB8yJ9oqOM1s4tw8NVPssyWTyzYOWurIzpF8E/GB6b4d5XrB/jwdN7eaCFwFIclwou438Pt8amAr8s9/RyvhqN/YNka2PA3GFccQ6hsk42ZyNsHghAbghZIfB8mydQr5AObBC/kY1QPPpZpJNixQj/nKv/10sMS90Ium8WpZdqT0wKBrb3Xxhcyum6e4lIR70LrP01dUo0sgz1Hu+qPj8F6q/sGjkvVAdzLoVUPgMlKOVMaDDUGxRcCM/8dnfR4ciWKsy7GjAqAk1oMVmXFZnN3a5PpXpuRRNCszNaAnk2GwKft8CuUw8q/PMGJfeAZZAmTQ3xBtR6ieyQDeHc3wLfPm6o4HxR1RdCajwvujDw4ibxthyrUp7SFyghtHiswZiXXgmDT3Y4FZo31aON/Wqn+APB7RBS/RJTcD0rn3NVml38=
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2026-12-26T12:57:37Z"
    mac: ENC[AES256_GCM,data:hXagaJi7kSha7ArG2T9Nwte4H3CNmHf/Jobu8kwRh0M1A4afrlvwwl5x0mnJCoz/LA2WrG8DP3NYzp2CxRTKIyE1q2rWc8ce6NwvtbuNP+lKDJv1e50PIdk0Sdkg8ClPE9UkWQCDrt34+bY/gAxH8ZlbIufW26lSCv6WJyXfKHk=,iv:LGEt/I76hHVs9E2qPUVuLW1NemBSqO79Rw66jJ8uNT8=,tag:Mc/W4djcTNvDUFkUktyaeQ==,type:str]
    version: 3.13.1
