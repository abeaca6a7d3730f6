# Rejects a `kubectl apply` that would take nodes away, such as that of an outdated copy of kubernetes.yaml.
# Needs Kubernetes 1.30, and the right to create cluster-wide objects. It covers all namespaces.

apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: gyre-keeps-its-nodes
spec:
  matchConstraints:
    objectSelector:
      matchLabels: { app: gyre }
    resourceRules:
      - { apiGroups: [apps], apiVersions: [v1], resources: [statefulsets], operations: [UPDATE] }
  validations:
    - expression: >-
        object.spec.replicas >= oldObject.spec.replicas ||
        object.metadata.?annotations[?'gyre/may-shrink'].orValue('') == 'true'
      messageExpression: >-
        'Gyre runs ' + string(oldObject.spec.replicas) + ' nodes, and this change would leave ' +
        string(object.spec.replicas) + '. Set replicas to ' + string(oldObject.spec.replicas) +
        ' in the manifest, or shrink the cluster as deploy/README.md describes'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: gyre-keeps-its-nodes
spec:
  policyName: gyre-keeps-its-nodes
  validationActions: [Deny]
