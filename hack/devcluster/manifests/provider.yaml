# The workspace that contains the APIExport.
apiVersion: tenancy.kcp.io/v1alpha1
kind: Workspace
metadata: {name: provider}
