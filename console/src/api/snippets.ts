// Code to paste. For a cluster: clients of etcd. For the API: the official clients, pointed at this server.

import { SERVICE_OF, VERSIONS } from './services.gen'
import type { SignedRequest } from './client'

export interface Snippet {
  name: string
  language: 'sh' | 'go' | 'python' | 'java' | 'rust' | 'javascript'
  code: string
}

/** Names of the files that the page offers for download, the same as `cetcd credentials --write`. */
export const FILES = { ca: 'ca.crt', cert: 'client.crt', key: 'client.key' } as const

/** The variable from which the samples read root's password. The CLI reads the same one. */
export const PASSWORD_VARIABLE = 'CETCD_ROOT_PASSWORD'

/** What a client needs to connect. */
export interface Needs {
  ca: boolean
  certificate: boolean
  password: boolean
}

/** `clientAuth` is that of DescribeEtcdConfiguration. If it is unknown, a client presents the certificate that it has. */
export function needsOf(endpoint: string, clientAuth: string | null | undefined): Needs {
  const ca = endpoint.startsWith('https:')
  return { ca, certificate: ca && (clientAuth ?? 'certificate') === 'certificate', password: clientAuth === 'password' }
}

/** How programs reach a cluster. */
export function clusterSnippets(endpoint: string, needs: Needs): Snippet[] {
  return [
    { name: 'etcdctl', language: 'sh', code: etcdctl(endpoint, needs) },
    { name: 'Go', language: 'go', code: go(endpoint, needs) },
    { name: 'Python', language: 'python', code: python(endpoint, needs) },
    { name: 'Java', language: 'java', code: java(endpoint, needs) },
    { name: 'Rust', language: 'rust', code: rust(endpoint, needs) },
  ]
}

function when(isNeeded: boolean, text: string): string {
  return isNeeded ? text : ''
}

function etcdctl(endpoint: string, { ca, certificate, password }: Needs): string {
  const files = when(ca, ` \\\n  --cacert ${FILES.ca}`) + when(certificate, ` --cert ${FILES.cert} --key ${FILES.key}`)
  // etcdctl asks for the password if the variable is empty.
  const variable = when(password, `ETCDCTL_PASSWORD="$${PASSWORD_VARIABLE}" `)
  return `${variable}etcdctl --endpoints ${shellWord(endpoint)}${files}${when(password, ' --user root')} \\\n  put hello world\n`
}

function go(endpoint: string, { ca, certificate, password }: Needs): string {
  const pair = when(certificate, `CertFile: "${FILES.cert}", KeyFile: "${FILES.key}", `)
  const config = when(
    ca,
    `	files := transport.TLSInfo{${pair}TrustedCAFile: "${FILES.ca}"}
	tls, err := files.ClientConfig()
	if err != nil {
		panic(err)
	}
`,
  )
  const login = when(password, `\t\tUsername:    "root",\n\t\tPassword:    os.Getenv("${PASSWORD_VARIABLE}"),\n`)
  return `package main

import (
	"context"
	"fmt"
${when(password, '\t"os"\n')}	"time"

${when(ca, '\t"go.etcd.io/etcd/client/pkg/v3/transport"\n')}	clientv3 "go.etcd.io/etcd/client/v3"
)

func main() {
${config}	client, err := clientv3.New(clientv3.Config{
		Endpoints:   []string{${JSON.stringify(endpoint)}},
		DialTimeout: 5 * time.Second,
${when(ca, '\t\tTLS:         tls,\n')}${login}	})
	if err != nil {
		panic(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if _, err := client.Put(ctx, "hello", "world"); err != nil {
		panic(err)
	}
	response, err := client.Get(ctx, "hello")
	if err != nil {
		panic(err)
	}
	fmt.Println(string(response.Kvs[0].Value))
}
`
}

/** Uses gRPC, because with authentication on, etcd's JSON gateway refuses a certificate that names a user. */
function pythonWithCertificate(endpoint: string): string {
  const url = new URL(endpoint)
  return `# pip install etcd-sdk-python protobuf
import pyetcd

client = pyetcd.client(
    host="${url.hostname}", port=${port(url)}, timeout=5,
    ca_cert="${FILES.ca}", cert_cert="${FILES.cert}", cert_key="${FILES.key}",
)
client.put("hello", "world")
print(client.get("hello")[0].decode())
`
}

/** Uses etcd's JSON gateway. */
function python(endpoint: string, { ca, certificate, password }: Needs): string {
  if (certificate) return pythonWithCertificate(endpoint)
  const url = new URL(endpoint)
  const files = when(ca, `,\n    ca_cert="${FILES.ca}"`)
  const login = `login = {"name": "root", "password": os.environ["${PASSWORD_VARIABLE}"]}
response = client.post(client.get_url("auth/authenticate"), json=login)
client.session.headers["Authorization"] = response["token"]
`
  return `# pip install etcd3gw
${when(password, 'import os\n\n')}from etcd3gw.client import Etcd3Client

client = Etcd3Client(
    host="${host(url)}", port=${port(url)}, protocol="${url.protocol.replace(':', '')}"${files},
)
${when(ca, 'client.session.trust_env = False  # Otherwise REQUESTS_CA_BUNDLE replaces the CA.\n')}${when(password, login)}client.put("hello", "world")
print(client.get("hello")[0].decode())
`
}

function java(endpoint: string, { ca, certificate, password }: Needs): string {
  const pair = when(certificate, `\n                .keyManager(new File("${FILES.cert}"), new File("${FILES.key}"))`)
  const context = when(
    ca,
    `
            .sslContext(GrpcSslContexts.forClient()
                .trustManager(new File("${FILES.ca}"))${pair}
                .build())`,
  )
  const login = when(
    password,
    `
            .user(ByteSequence.from("root", UTF_8))
            .password(ByteSequence.from(System.getenv("${PASSWORD_VARIABLE}"), UTF_8))`,
  )
  const imports = when(ca, 'import io.grpc.netty.GrpcSslContexts;\nimport java.io.File;\n')
  return `// io.etcd:jetcd-core${when(ca, ', io.grpc:grpc-netty')}
import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
${imports}import static java.nio.charset.StandardCharsets.UTF_8;

public class Hello {
    public static void main(String[] arguments) throws Exception {
        try (Client client = Client.builder().endpoints(${JSON.stringify(endpoint)})${context}${login}
            .build()) {
            var key = ByteSequence.from("hello", UTF_8);
            client.getKVClient().put(key, ByteSequence.from("world", UTF_8)).get();
            var response = client.getKVClient().get(key).get();
            System.out.println(response.getKvs().get(0).getValue().toString(UTF_8));
        }
    }
}
`
}

function rust(endpoint: string, { ca, certificate, password }: Needs): string {
  const hasOptions = ca || password
  const uses = [
    when(ca, 'Certificate'),
    'Client',
    when(hasOptions, 'ConnectOptions'),
    when(certificate, 'Identity'),
    when(ca, 'TlsOptions'),
  ]
  const identity = `\n        .identity(Identity::from_pem(std::fs::read("${FILES.cert}")?, std::fs::read("${FILES.key}")?))`
  const tls = `    let tls = TlsOptions::new()
        .ca_certificate(Certificate::from_pem(std::fs::read("${FILES.ca}")?))${when(certificate, identity)};
`
  const login = when(password, `.with_user("root", std::env::var("${PASSWORD_VARIABLE}")?)`)
  const options = `${when(ca, tls)}    let options = ConnectOptions::new()${when(ca, '.with_tls(tls)')}${login};\n`
  return `// etcd-client${when(ca, ' (feature "tls")')}, tokio (features "macros", "rt-multi-thread")
use etcd_client::{${uses.filter(Boolean).join(', ')}};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
${when(hasOptions, options)}    let mut client = Client::connect([${JSON.stringify(endpoint)}], ${hasOptions ? 'Some(options)' : 'None'}).await?;
    client.put("hello", "world", None).await?;
    let response = client.get("hello", None).await?;
    println!("{}", response.kvs()[0].value_str()?);
    Ok(())
}
`
}

function host(url: URL): string {
  return url.hostname.replace(/^\[|\]$/g, '')
}

function port(url: URL): string {
  return url.port || (url.protocol === 'https:' ? '443' : '80')
}

/** An API call by the official clients and by hand. Secrets stay variables. */
export interface ApiCall {
  action: string
  request: Record<string, unknown>
  region: string
  /** `http://127.0.0.1:8379`. */
  origin: string
  /** Not of the published document: clients that have lists of their own do not know it. */
  extension: boolean
}

export function apiSnippets(call: ApiCall, signed?: SignedRequest): Snippet[] {
  const url = new URL(call.origin)
  const scheme = url.protocol.replace(':', '')
  const json = JSON.stringify(call.request)
  const service = SERVICE_OF[call.action] ?? 'cetcd'
  const version = VERSIONS[service]
  const tccli: Snippet = {
    name: 'tccli',
    language: 'sh',
    code: `printf '%s' ${quote(json)} >request.json\ntccli ${service} ${call.action} --endpoint ${shellWord(call.origin)} --region ${shellWord(call.region)} \\\n  --cli-input-json file://request.json\n`,
  }
  const snippets: Snippet[] = [
    { name: 'cetcd', language: 'sh', code: `cetcd api call ${call.action} --json ${quote(json)}\n` },
    ...(call.extension ? [] : [tccli]),
    {
      name: 'Python',
      language: 'python',
      code: `# pip install tencentcloud-sdk-python-common
import json
from tencentcloud.common.common_client import CommonClient
from tencentcloud.common.credential import EnvironmentVariableCredential
from tencentcloud.common.profile.client_profile import ClientProfile
from tencentcloud.common.profile.http_profile import HttpProfile

client = CommonClient(
    "${service}", "${version}",
    EnvironmentVariableCredential().get_credential(), ${JSON.stringify(call.region)},
    ClientProfile(httpProfile=HttpProfile(protocol="${scheme}", endpoint="${url.host}")),
)
print(client.call_json("${call.action}", json.loads(${pythonText(json)})))
`,
    },
    {
      name: 'Node.js',
      language: 'javascript',
      code: `// npm install tencentcloud-sdk-nodejs
const { CommonClient } = require('tencentcloud-sdk-nodejs/tencentcloud/common/common_client')

const client = new CommonClient('${url.host}', '${version}', {
  credential: { secretId: process.env.TENCENTCLOUD_SECRET_ID, secretKey: process.env.TENCENTCLOUD_SECRET_KEY },
  region: ${JSON.stringify(call.region)},
  profile: { httpProfile: { protocol: '${scheme}://' } },
})
client.request('${call.action}', ${json}).then(console.log)
`,
    },
  ]
  if (signed) snippets.push({ name: 'curl', language: 'sh', code: curl(signed) })
  return snippets
}

/** The very request that was signed; it holds for five minutes. */
function curl(signed: SignedRequest): string {
  const headers = Object.entries(signed.headers).map(([name, value]) => `  -H ${quote(`${name}: ${value}`)} \\\n`)
  return `curl -sS ${shellWord(signed.url)} \\\n${headers.join('')}  --data-raw ${quote(signed.body)}\n`
}

/** One word of a POSIX shell. */
export function quote(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`
}

/** Quotes only if the shell would otherwise interpret the text, as it does the brackets of an IPv6 address. */
function shellWord(text: string): string {
  return /^[\w@%+:,./-]+$/.test(text) ? text : quote(text)
}

function pythonText(json: string): string {
  // A JSON string is a Python string too, as long as it has no lone surrogates, which JSON.stringify escapes.
  return JSON.stringify(json)
}
